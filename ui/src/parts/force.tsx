// The dialog for a forced release, which ends only the lease whose token the user confirms.
import { Fragment } from "preact";
import { useState } from "preact/hooks";
import { lockPath, post } from "../api/call";
import type { ForcedBody, StatusBody } from "../api/types";
import { EndDialog, type EndRequest } from "./end-dialog";
import { Foreign } from "./text";
import { count, duration, WITHOUT_END_MS } from "./words";

export interface Meant {
  resource: string;
  holder: string;
  token: number;
  /** The lease's TTL; undefined if it was forced before, and the lock still waits for its holder. */
  ttlMs: number | undefined;
  others: OtherLocksOf;
}

type OtherLocksOf = Pick<StatusBody, "resourceCount" | "otherResources">;

/** The other locks of a lease that has several. */
export function OtherLocks({ of: { resourceCount = 1, otherResources = [] } }: { of: OtherLocksOf }) {
  const hidden = resourceCount - 1 - otherResources.length;
  return (
    <>
      {otherResources.map((name, index) => (
        <Fragment key={name}>
          {index > 0 && ", "}
          <Foreign text={name} />
        </Fragment>
      ))}
      {hidden > 0 && `${otherResources.length > 0 ? ", and " : ""}${count(hidden)} that you may not read`}
    </>
  );
}

interface ForceProps {
  /** The lease as it was when the dialog was opened. */
  meant: Meant;
  /** The tokens of the leases that are current now, or forced and still waited for. */
  current: number[];
  onClose: () => void;
  /** Something may have changed. */
  onDone: () => void;
}

function instead(current: number[]): string {
  if (current.length === 0) return "nobody holds the lock";
  return current.length === 1 ? `token ${current[0]} now holds the lock` : "others hold the lock";
}

function effect(ttlMs: number | undefined): string {
  if (ttlMs === undefined) return "This lease was already ended by force, and the lock waits for its holder to let go.";
  if (ttlMs === WITHOUT_END_MS) return "This lock has no end to wait for, so it passes on at once. Stop its holder first, because it may keep working.";
  return `The holder is told, and gets no renewal. The lock passes on when the holder lets go, or when its lease runs out, which takes up to ${duration(ttlMs)}.`;
}

/** Tokens have 16 digits, and two leases of a lock differ in the last ones. */
const DIGITS_MIN = 4;

export function Force({ meant, current, ...handlers }: ForceProps) {
  const [token, setToken] = useState("");
  const over = !current.includes(meant.token);
  const [whole, typed] = [String(meant.token), token.trim()];
  const end = async (request: EndRequest) => {
    const answer = await post<ForcedBody>(lockPath(meant.resource, "/force-release"), { fencingToken: meant.token, ...request });
    // The locks of a lease pass on together, and the user may be unable to read the others.
    return { ...answer, body: { waitsFor: (answer.body.waitsFor ?? []).slice(0, 1).map((one) => ({ ...one, resource: meant.resource })) } };
  };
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
          {meant.others.resourceCount !== undefined && (
            <>
              <dt>also frees</dt>
              <dd>
                <OtherLocks of={meant.others} />
              </dd>
            </>
          )}
          <dt>holder</dt>
          <dd>
            <Foreign text={meant.holder} />
          </dd>
          <dt>token</dt>
          <dd class="token">{meant.token}</dd>
        </>
      }
      effect={effect(meant.ttlMs)}
      isConfirmed={!over && (typed === whole || (typed.length >= DIGITS_MIN && whole.endsWith(typed)))}
      wasForced={meant.ttlMs === undefined}
      end={end}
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
        Type the token <span class="token">{meant.token}</span>
        {whole.length > DIGITS_MIN && `, or its last ${DIGITS_MIN} digits,`} to confirm
        <input name="token" inputMode="numeric" autocomplete="off" value={token} onInput={(event) => setToken(event.currentTarget.value)} />
      </label>
    </EndDialog>
  );
}
