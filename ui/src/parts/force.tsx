// The dialog for a forced release, which ends only the lease whose token the user confirms.
import { useState } from "preact/hooks";
import { lockPath, post } from "../api/call";
import type { ForcedBody } from "../api/types";
import { EndDialog } from "./end-dialog";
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

export function Force({ meant, current, ...handlers }: ForceProps) {
  const [token, setToken] = useState("");
  const over = !current.includes(meant.token);
  return (
    <EndDialog
      title="Force release"
      noun="lease"
      facts={
        <>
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
        </>
      }
      isConfirmed={!over && token.trim() === String(meant.token)}
      end={(reason) => post<ForcedBody>(lockPath(meant.resource, "/force-release"), { fencingToken: meant.token, reason })}
      doneText={`The lease with token ${meant.token} was ended.`}
      advice="check the lock again"
      {...handlers}
    >
      {over && (
        <p class="note bad" role="alert">
          The lease with token {meant.token} has already ended: {instead(current)}.
        </p>
      )}
      <label>
        Type the token <span class="mono">{meant.token}</span> to confirm
        <input name="token" inputMode="numeric" autocomplete="off" value={token} onInput={(event) => setToken(event.currentTarget.value)} />
      </label>
    </EndDialog>
  );
}
