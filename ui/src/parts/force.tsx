// The dialog for a forced release, which ends only the lease whose token the user confirms.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { lockPath, post, Refusal } from "../api/call";
import type { ForcedBody } from "../api/types";
import { Foreign } from "./text";

export interface Meant {
  resource: string;
  holder: string;
  token: number;
}

interface ForceProps {
  /** The lease as it was when the dialog was opened. */
  meant: Meant;
  /** The tokens of the leases that are current now. */
  current: number[];
  onClose: () => void;
  /** Something may have changed. */
  onDone: () => void;
}

function instead(current: number[]): string {
  if (current.length === 0) return "nobody holds the lock";
  return current.length === 1 ? `token ${current[0]} now holds the lock` : "others hold the lock";
}

export function Force({ meant, current, onClose, onDone }: ForceProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [token, setToken] = useState("");
  const [reason, setReason] = useState("");
  const [state, setState] = useState<"asking" | "sending" | "done">("asking");
  const [failure, setFailure] = useState("");

  useLayoutEffect(() => dialog.current?.showModal(), []);

  const over = state !== "done" && !current.includes(meant.token);
  const ready = state === "asking" && !over && token.trim() === String(meant.token) && reason.trim() !== "";
  const send = async () => {
    setState("sending");
    setFailure("");
    try {
      const body = { fencingToken: meant.token, reason: reason.trim() };
      await post<ForcedBody>(lockPath(meant.resource, "/force-release"), body);
      setState("done");
    } catch (error) {
      const code = error instanceof Refusal ? `${error.problem.code}: ` : "";
      const unknown = error instanceof Refusal ? "" : ". The lease may or may not have ended: check the lock again";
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
    <dialog ref={dialog} onClose={onClose} aria-labelledby="force-title">
      <form onSubmit={onSubmit}>
        <h2 id="force-title">Force release</h2>
        <dl class="facts">
          <dt>lock</dt>
          <dd>
            <Foreign text={meant.resource} />
          </dd>
          <dt>holder</dt>
          <dd>
            <Foreign text={meant.holder} />
          </dd>
          <dt>token</dt>
          <dd class="mono">{meant.token}</dd>
        </dl>
        {state === "done" ? (
          <p class="note good" role="status">
            The lease with token {meant.token} was ended.
          </p>
        ) : (
          <>
            <p>
              This doesn't stop the holder's process, which may keep working as if it had the lock. Only a resource that checks
              fencing tokens rejects its writes.
            </p>
            {over && (
              <p class="note bad" role="alert">
                The lease with token {meant.token} has already ended: {instead(current)}.
              </p>
            )}
            <label>
              Type the token <span class="mono">{meant.token}</span> to confirm
              <input
                name="token"
                inputMode="numeric"
                autocomplete="off"
                value={token}
                onInput={(event) => setToken(event.currentTarget.value)}
              />
            </label>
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
              {state === "sending" ? "Ending…" : "End this lease"}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
