// A lock's records in this node's audit log, followed only on request because the node reads them from disk.
import { useEffect, useState } from "preact/hooks";
import { get } from "../api/call";
import type { AuditBody, AuditRecord } from "../api/types";
import { Details } from "../parts/details";
import { Kind } from "../parts/kind";
import { Rows } from "../parts/rows";
import { Empty, Foreign, Moment } from "../parts/text";
import { Curl, Failed } from "../parts/view";
import { cellLabel, clientName } from "../parts/words";
import { AUDIT_PAGE, withNewest, withOlder, type KnownRecords } from "../state/audit";
import { ownCell } from "../state/cells";
import { poll } from "../state/poll";

const HEAD = ["time", "event", "owner", "client", "token", "details"];
const EVERY_MS = 2_000;

export function LockAudit({ resource, cell }: { resource: string; cell: string | undefined }) {
  const [isOpen, setOpen] = useState(false);
  const [known, setKnown] = useState<KnownRecords | null>(null);
  const [readsOlder, setReadsOlder] = useState(false);
  const [error, setError] = useState<Error | null>(null);
  const path = `audit?${new URLSearchParams({ resource, limit: String(AUDIT_PAGE) })}`;
  useEffect(() => {
    if (!isOpen) return undefined;
    const polling = poll<AuditBody>(
      (ends) => get<AuditBody>(path, ends, cell),
      EVERY_MS,
      (told) => {
        setError("error" in told ? told.error : null);
        if ("answer" in told) setKnown((before) => withNewest(before, told.answer));
      },
    );
    return polling.stop;
  }, [isOpen, path, cell]);
  const readOlder = async (before: string) => {
    setReadsOlder(true);
    try {
      const { body } = await get<AuditBody>(`${path}&${new URLSearchParams({ before })}`, undefined, cell);
      setKnown((now) => now && withOlder(now, before, body));
    } catch (failure) {
      setError(failure instanceof Error ? failure : new Error(String(failure)));
    }
    setReadsOlder(false);
  };
  const reading = readsOlder || (isOpen && !known && !error);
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
          name={(index) => records[index]?.at ?? `row ${index}`}
          cells={(index) => recordCells(records[index])}
          empty={<Empty>{isLocal ? "This" : "That"} node has no records of this lock{known.next === undefined ? "." : " in the part of the log that was read."}</Empty>}
        />
      )}
      {(known === null ? !error : known.next !== undefined) && (
        <p class="more">
          <button type="button" disabled={reading} onClick={() => (known?.next === undefined ? setOpen(true) : void readOlder(known.next))}>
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
    <Moment at={record.wallTime} />,
    <Kind kind={record.kind} />,
    <Foreign text={record.owner ?? ""} />,
    <Foreign text={clientName(record)} />,
    record.fencingToken ?? "",
    <Details of={record} first={first} />,
  ];
}
