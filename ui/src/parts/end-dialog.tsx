// The dialog in which an operator ends another client's lease or session, with a reason.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Refusal } from "../api/call";

interface EndDialogProps {
  title: string;
  /** What is ended. */
  noun: "lease" | "session";
  /** The terms and values that describe it. */
  facts: ComponentChildren;
  /** Further notes and fields, before the reason. */
  children: ComponentChildren;
  /** Whether only the reason is still needed. */
  isConfirmed: boolean;
  end: (reason: string) => Promise<unknown>;
  doneText: string;
  /** What to do when no answer came. */
  advice: string;
  onClose: () => void;
  /** Something may have changed. */
  onDone: () => void;
}

export function EndDialog({ title, noun, facts, children, isConfirmed, end, doneText, advice, onClose, onDone }: EndDialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [reason, setReason] = useState("");
  const [state, setState] = useState<"asking" | "sending" | "done">("asking");
  const [failure, setFailure] = useState("");

  useLayoutEffect(() => dialog.current?.showModal(), []);

  const ready = state === "asking" && isConfirmed && reason.trim() !== "";
  const send = async () => {
    setState("sending");
    setFailure("");
    try {
      await end(reason.trim());
      setState("done");
    } catch (error) {
      const code = error instanceof Refusal ? `${error.problem.code}: ` : "";
      const unknown = error instanceof Refusal ? "" : `. The ${noun} may or may not have ended: ${advice}`;
      setFailure(`${code}${error instanceof Error ? error.message : String(error)}${unknown}`);
      setState("asking");
    }
    onDone();
  };
  const onSubmit = (event: { preventDefault: () => void }) => {
    event.preventDefault();
    if (ready) void send();
  };

  return (
    <dialog ref={dialog} onClose={onClose} aria-labelledby="end-title">
      <form onSubmit={onSubmit}>
        <h2 id="end-title">{title}</h2>
        <dl class="facts">{facts}</dl>
        {state === "done" ? (
          <p class="note good" role="status">
            {doneText}
          </p>
        ) : (
          <>
            <p>
              This doesn't stop the holder's process, which may keep working as if it had the lock. Only a resource that checks
              fencing tokens rejects its writes.
            </p>
            {children}
            <label>
              Reason, for the history and the audit log
              <input
                name="reason"
                autocomplete="off"
                maxLength={200}
                value={reason}
                onInput={(event) => setReason(event.currentTarget.value)}
              />
            </label>
          </>
        )}
        {failure && (
          <p class="note bad" role="alert">
            {failure}
          </p>
        )}
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            {state === "done" ? "Close" : "Cancel"}
          </button>
          {state !== "done" && (
            <button type="submit" class="danger" disabled={!ready}>
              {state === "sending" ? "Ending…" : `End this ${noun}`}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
