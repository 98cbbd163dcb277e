// The holders of a lock that is shared or has permits: each has a lease of its own, which can be ended alone.
import type { Holder, StatusBody } from "../api/types";
import { Rows } from "../parts/rows";
import { Bar, Elapsed, Fact, Foreign, Remaining } from "../parts/text";
import { count } from "../parts/words";

const HEAD = ["holder", "token", "permits", "remaining", "held for", "metadata", ""];

interface HoldersProps {
  body: StatusBody;
  sentAt: number;
  /** Null for who may end no lease. */
  onForce: ((holder: Holder) => void) | null;
}

export function LockHolders({ body, sentAt, onForce }: HoldersProps) {
  const { holders = [], holderCount = holders.length } = body;
  const cells = (index: number) => {
    const one = holders[index];
    if (!one) return [];
    return [
      <Foreign text={one.holder} />,
      one.fencingToken,
      one.permits === undefined ? "" : count(one.permits),
      <Remaining ms={one.remainingMs} sentAt={sentAt} of={one.ttlMs} />,
      <Elapsed ms={one.heldMs} sentAt={sentAt} />,
      <Foreign text={one.metadata ?? ""} />,
      onForce && (
        // The keys are on the row.
        <button type="button" class="danger" tabIndex={-1} onClick={() => onForce(one)}>
          Force release…
        </button>
      ),
    ];
  };
  const which = holderCount > holders.length ? `; these are the ${holders.length} oldest` : ", oldest first";
  return (
    <>
      <Together body={body} />
      <h2>
        Holders <span class="dim">{count(holderCount) + which}</span>
      </h2>
      <Rows
        label="Holders"
        columns="holders"
        head={HEAD}
        count={holders.length}
        most={10}
        name={(index) => `${holders[index]?.fencingToken}`}
        cells={cells}
      />
    </>
  );
}

/** What the holders have in common. */
function Together({ body }: { body: StatusBody }) {
  const { permitsUsed = 0, permitsOf } = body;
  return (
    <dl class="facts holder">
      <Fact name="mode">{body.mode}</Fact>
      {permitsOf !== undefined && (
        <Fact name="permits in use">
          {count(permitsUsed)} of {count(permitsOf)} <Bar part={permitsUsed / permitsOf} />
        </Fact>
      )}
      <Fact name="fence epoch">
        <span class="token">{body.fenceEpoch}</span>
      </Fact>
    </dl>
  );
}
