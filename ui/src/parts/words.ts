// Formats numbers, durations and untrusted text for display.

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** The TTL and the remaining time that a node reports for a key without an expiry. */
export const WITHOUT_END_MS = 366 * DAY;

/** `4.2 s`, `1 m 03 s`, `2 h 05 m`, `3 d 4 h`. */
export function duration(ms: number): string {
  const left = Math.max(0, ms);
  if (left < 10 * SECOND) return `${(Math.floor(left / 100) / 10).toFixed(1)} s`;
  if (left < MINUTE) return `${Math.floor(left / SECOND)} s`;
  if (left < HOUR) return `${Math.floor(left / MINUTE)} m ${two((left % HOUR % MINUTE) / SECOND)} s`;
  if (left < DAY) return `${Math.floor(left / HOUR)} h ${two((left % HOUR) / MINUTE)} m`;
  return `${Math.floor(left / DAY)} d ${Math.floor((left % DAY) / HOUR)} h`;
}

/** `1 d 30 m`, `1 s 500 ms`. Nothing is rounded away, because this is for a time that a user has set. */
export function exactDuration(ms: number): string {
  const parts = { d: ms / DAY, h: (ms % DAY) / HOUR, m: (ms % HOUR) / MINUTE, s: (ms % MINUTE) / SECOND, ms: ms % SECOND };
  return Object.entries(parts)
    .filter(([, value]) => value >= 1)
    .map(([unit, value]) => `${Math.floor(value)} ${unit}`)
    .join(" ");
}

/** `2026-11-30 05:00:03 UTC`, of a time in RFC 3339. The page shows what has happened in UTC, as the audit log and the nodes' logs do. */
export function utc(time: string): string {
  return `${time.replace("T", " ").slice(0, 19)} UTC`;
}

/** `2026-11-30 05:00:00 +01:00`. A scheduled time keeps the offset of its zone, so that it reads like its calendar. */
export function zoned(time: string): string {
  return time.endsWith("Z") ? utc(time) : time.replace("T", " ").replace(/[+-][\d:]+$/, " $&");
}

/** The time of day in UTC, for the axis of a plot. */
export function clockTime(at: Date): string {
  return at.toISOString().slice(11, 19);
}

function two(value: number): string {
  return String(Math.floor(value)).padStart(2, "0");
}

/** Whole numbers with thin groups: `10 000`. */
export function count(value: number): string {
  return Math.round(value).toString().replace(/\B(?=(\d{3})+$)/g, "\u2009");
}

/** `0.4`, `12`, `3.1 k`, `1.2 M`. */
export function short(value: number): string {
  const size = Math.abs(value);
  if (size >= 1e6) return `${trimmed(value / 1e6)} M`;
  if (size >= 1e4) return `${trimmed(value / 1e3)} k`;
  return trimmed(value);
}

function trimmed(value: number): string {
  const size = Math.abs(value);
  if (size >= 100 || Number.isInteger(value)) return Math.round(value).toString();
  return size >= 10 ? value.toFixed(1).replace(/\.0$/, "") : value.toFixed(2).replace(/0$/, "").replace(/\.0$/, "");
}

/** `0.8 ms`, `1.2 s`. */
export function seconds(value: number): string {
  if (value === 0) return "0";
  if (value < 1e-3) return `${trimmed(value * 1e6)} µs`;
  if (value < 1) return `${trimmed(value * 1e3)} ms`;
  return value < 60 ? `${trimmed(value)} s` : duration(value * 1000);
}

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

export function bytes(value: number): string {
  let [left, unit] = [value, 0];
  while (left >= 1024 && unit < UNITS.length - 1) [left, unit] = [left / 1024, unit + 1];
  return `${trimmed(left)} ${UNITS[unit]}`;
}

/** Characters that can't be seen or change how others are: they could make one name look like another. */
const HIDDEN = /[\p{Default_Ignorable_Code_Point}\u2028\u2029\u2800\ufff9-\ufffb]/gu;
/** Joiners and the emoji selector belong to the character before them in scripts beyond the Cyrillic one. */
const JOINS = /[\u200c\u200d\ufe0f]/;

/** Somebody else's text with what is hidden in it made visible, as the command line does. */
export function plain(text: string): string {
  return text.replace(HIDDEN, (found, at: number) => {
    if (JOINS.test(found) && text.charCodeAt(at - 1) >= 0x530) return found;
    return `⟨U+${found.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")}⟩`;
  });
}

/** `deploy at 10.0.0.5:4000`, or as much of it as is known. */
export function clientName({ caller, address }: { caller?: string; address?: string }): string {
  return [caller, address].filter((part) => part !== undefined).join(" at ");
}

/** `cell eu`, but `cell-1` without the word again. */
export function cellLabel(name: string): string {
  return /^cell(?![a-z])/i.test(name) ? plain(name) : `cell ${plain(name)}`;
}

/** One word of a shell. */
export function quoted(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}
