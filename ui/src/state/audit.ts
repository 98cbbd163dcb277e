// The known records of a lock in the audit log: the newest page is read again and again, and older pages on request.
import type { Answer } from "../api/call";
import type { AuditBody, AuditRecord } from "../api/types";

export const AUDIT_PAGE = 100;
/** In so short a time a node writes less than one search reads. */
const CONTINUOUS_MS = 10_000;

export interface KnownRecords {
  /** Newest first, with none missing between them. */
  records: AuditRecord[];
  /** Where older records begin; undefined when everything was looked at. */
  next: string | undefined;
  /** When the newest page was asked for. */
  sentAt: number;
}

/** Takes the newest page. The older records stay, unless some may be missing between them and this page. */
export function withNewest(known: KnownRecords | null, { body: { records, next }, sentAt }: Answer<AuditBody>): KnownRecords {
  const page = { records, next, sentAt };
  if (!known || next === undefined || (known.next !== undefined && !isBefore(known.next, next))) return page;
  const oldest = JSON.stringify(records.at(-1));
  const shared = known.records.map((record) => JSON.stringify(record)).lastIndexOf(oldest);
  if (shared < 0 && (records.length >= AUDIT_PAGE || sentAt - known.sentAt > CONTINUOUS_MS)) return page;
  return { records: [...records, ...known.records.slice(shared + 1)], next: known.next, sentAt };
}

/** Takes the page that was read before the position `before`. */
export function withOlder(known: KnownRecords, before: string, { records, next }: AuditBody): KnownRecords {
  return known.next === before ? { ...known, records: [...known.records, ...records], next } : known;
}

/** Compares two cursors of the audit log, each written as `file.offset`. */
function isBefore(a: string, b: string): boolean {
  const [file = 0, offset = 0] = a.split(".").map(Number);
  const [otherFile = 0, otherOffset = 0] = b.split(".").map(Number);
  return file < otherFile || (file === otherFile && offset < otherOffset);
}
