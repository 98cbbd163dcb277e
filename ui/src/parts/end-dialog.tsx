// The dialog in which an operator ends another client's lease or session, with a reason. It then says what the locks wait for.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Refusal, type Answer } from "../api/call";
import type { ForcedBody, ForcedHolder } from "../api/types";
import { useWaits } from "../state/waits";
import { Foreign, Remaining } from "./text";

/** What both calls take. The page doesn't let the call wait, but follows the locks itself. */
export interface EndRequest {
  reason: string;
  now?: true;
  waitTimeoutMs: 0;
}

interface EndDialogProps {
  title: string;
  /** What is ended. */
  noun: "lease" | "session";
  /** The terms and values that describe it. */
  facts: ComponentChildren;
  /** When its locks pass on, unless the holder is known to be dead. */
  effect: ComponentChildren;
  /** Further notes and fields, before the reason. */
  children: ComponentChildren;
  /** Whether only the reason is still needed. */
  isConfirmed: boolean;
  /** It was ended before, so all that is left to do is to stop waiting for the holder. */
  wasForced?: boolean;
  end: (request: EndRequest) => Promise<Answer<ForcedBody>>;
  doneText: string;
  /** What to do when no answer came. */
  advice: string;
  onClose: () => void;
  /** Something may have changed. */
  onDone: () => void;
}

export function EndDialog(props: EndDialogProps) {
  const { title, noun, facts, effect, children, isConfirmed, wasForced = false, end, doneText, advice, onClose, onDone } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [reason, setReason] = useState("");
  const [isDead, setDead] = useState(false);
  const [isSending, setSending] = useState(false);
  const [answer, setAnswer] = useState<Answer<ForcedBody> | null>(null);
  const [failure, setFailure] = useState("");
  const waits = useWaits(answer);

  useLayoutEffect(() => dialog.current?.showModal(), []);

  const isDone = answer !== null && waits.length === 0;
  const onlyNow = wasForced || answer !== null;
  const ready = !isDone && !isSending && (isConfirmed || answer !== null) && reason.trim() !== "" && (isDead || !onlyNow);
  const send = async () => {
    setSending(true);
    setFailure("");
    try {
      setAnswer(await end({ reason: reason.trim(), waitTimeoutMs: 0, ...(isDead ? { now: true } : {}) }));
    } catch (error) {
      const code = error instanceof Refusal ? `${error.problem.code}: ` : "";
      const isUnknown = !(error instanceof Refusal) || error.problem.applied === "unknown";
      const unknown = isUnknown ? `. The ${noun} may or may not have ended: ${advice}` : "";
      setFailure(`${code}${error instanceof Error ? error.message : String(error)}${unknown}`);
    }
    setSending(false);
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
        {answer === null && (
          <>
            <p>{effect}</p>
            {children}
            <label>
              Reason, for the history and the audit log
              <input name="reason" autocomplete="off" maxLength={200} value={reason} onInput={(event) => setReason(event.currentTarget.value)} />
            </label>
          </>
        )}
        {answer !== null && (
          <div class={isDone ? "note good" : "note warn"} role="status">
            {isDone ? doneText : <Waits holders={waits} sentAt={answer.sentAt} />}
          </div>
        )}
        {!isDone && (
          <label class="choice">
            <input type="checkbox" name="now" checked={isDead} onChange={(event) => setDead(event.currentTarget.checked)} />
            <span>The holder is known to be dead, so don't wait for it</span>
          </label>
        )}
        {!isDone && isDead && (
          <p class="note bad">
            If the holder is still running, it and the next holder work at the same time. Only a resource that checks fencing tokens then rejects
            its writes.
          </p>
        )}
        {failure && (
          <p class="note bad" role="alert">
            {failure}
          </p>
        )}
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            {answer === null ? "Cancel" : "Close"}
          </button>
          {!isDone && (
            <button type="submit" class="danger" disabled={!ready}>
              {isSending ? "Ending…" : onlyNow ? "Pass on now" : `End this ${noun}${isDead ? " now" : ""}`}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

const WAITS_SHOWN = 5;

function Waits({ holders, sentAt }: { holders: ForcedHolder[]; sentAt: number }) {
  return (
    <>
      {holders.slice(0, WAITS_SHOWN).map((one) => (
        <p key={`${one.fencingToken} ${one.resource}`}>
          <WaitsFor forced={one} sentAt={sentAt} />
        </p>
      ))}
      {holders.length > WAITS_SHOWN && <p>More locks wait too.</p>}
      <p>That also happens if you close this dialog.</p>
    </>
  );
}

export function WaitsFor({ forced: { resource, holder, fencingToken, remainingMs }, sentAt }: { forced: ForcedHolder; sentAt: number }) {
  return (
    <>
      <Foreign text={resource} /> waits for <Foreign text={holder} /> (token <span class="token">{fencingToken}</span>), which may still be working.
      The lock passes on when that holder lets go, or when its lease runs out. Time left: <Remaining ms={remainingMs} sentAt={sentAt} />.
    </>
  );
}
