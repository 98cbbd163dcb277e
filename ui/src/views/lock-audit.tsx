// A lock's records in this node's audit log, loaded only on request because the node reads them from disk.
import { useState } from "preact/hooks";
import { get } from "../api/call";
import type { AuditBody, AuditRecord } from "../api/types";
import { Details } from "../parts/details";
import { Kind } from "../parts/kind";
import { Rows } from "../parts/rows";
import { Empty, Foreign } from "../parts/text";
import { Curl, Failed } from "../parts/view";
import { cellLabel, clientName } from "../parts/words";
import { ownCell } from "../state/cells";

const LIMIT = 100;
const HEAD = ["time", "event", "owner", "client", "token", "details"];

interface Known {
  records: AuditRecord[];
  /** Where older records begin; undefined when everything was looked at. */
  next: string | undefined;
}

export function LockAudit({ resource, cell }: { resource: string; cell: string | undefined }) {
  const [known, setKnown] = useState<Known | null>(null);
  const [reading, setReading] = useState(false);
  const [error, setError] = useState<Error | null>(null);
  const path = `audit?${new URLSearchParams({ resource, limit: String(LIMIT) })}`;
  const read = async () => {
    setReading(true);
    setError(null);
    try {
      const before = known?.next;
      const { body } = await get<AuditBody>(before === undefined ? path : `${path}&${new URLSearchParams({ before })}`, undefined, cell);
      setKnown({ records: [...(known?.records ?? []), ...body.records], next: body.next });
    } catch (failure) {
      setError(failure instanceof Error ? failure : new Error(String(failure)));
    }
    setReading(false);
  };
  const isLocal = cell === undefined || cell === ownCell.value;
  const records = known?.records ?? [];
  return (
    <section aria-label="Audit log">
      <h2>
        Audit log <span class="dim">of {isLocal ? "this node" : `a node of ${cellLabel(cell)}`}, newest first</span>
      </h2>
      <Failed error={error} />
      {known && (
        <Rows
          label="Audit log"
          columns="audit"
          head={HEAD}
          count={records.length}
          most={16}
          name={(index) => String(index)}
          cells={(index) => recordCells(records[index])}
          empty={<Empty>{isLocal ? "This" : "That"} node has no records of this lock{known.next === undefined ? "." : " in the part of the log that was read."}</Empty>}
        />
      )}
      {(known === null || known.next !== undefined) && (
        <p class="more">
          <button type="button" disabled={reading} onClick={() => void read()}>
            {reading ? "Reading…" : known ? "Read older records" : "Read the audit log"}
          </button>
        </p>
      )}
      <Curl path={path} cell={cell} />
    </section>
  );
}

function recordCells(record: AuditRecord | undefined) {
  if (!record) return [];
  const missing = record.kind === "gap" ? `${record.missing ?? "some"} records are missing` : "";
  const first = [record.action, record.outcome === "done" ? undefined : record.outcome, missing];
  return [
    record.wallTime.replace("T", " ").slice(0, 19),
    <Kind kind={record.kind} />,
    <Foreign text={record.owner ?? ""} />,
    <Foreign text={clientName(record)} />,
    record.fencingToken ?? "",
    <Details of={record} first={first} />,
  ];
}
