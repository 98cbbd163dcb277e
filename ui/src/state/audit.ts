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
  const overlaps = known.records.some(({ at }) => at !== undefined && !isBefore(at, next));
  if (!overlaps && (records.length >= AUDIT_PAGE || sentAt - known.sentAt > CONTINUOUS_MS)) return page;
  const older = known.records.findIndex(({ at }) => at !== undefined && isBefore(at, next));
  return { records: older < 0 ? records : [...records, ...known.records.slice(older)], next: known.next, sentAt };
}

/** Takes the page that was read before the position `before`. */
export function withOlder(known: KnownRecords, before: string, { records, next }: AuditBody): KnownRecords {
  return known.next === before ? { ...known, records: [...known.records, ...records], next } : known;
}

/** Compares two positions in the replicated log, each written as `index.number`. */
function isBefore(a: string, b: string): boolean {
  const [index = 0, number = 0] = a.split(".").map(Number);
  const [otherIndex = 0, otherNumber = 0] = b.split(".").map(Number);
  return index < otherIndex || (index === otherIndex && number < otherNumber);
}
