// Small pieces of text that many views have.
import type { ComponentChildren } from "preact";
import { toLock } from "../state/route";
import { now } from "../state/clock";
import { duration, plain, utc, WITHOUT_END_MS } from "./words";

/** A text that somebody else chose: kept apart from what is around it, whatever its direction. */
export function Foreign({ text }: { text: string }) {
  return text === "" ? null : <bdi class="foreign">{plain(text)}</bdi>;
}

/** When something has happened, by the clock of the node that led then. */
export function Moment({ at }: { at: string | undefined }) {
  return at === undefined ? <span class="dim">unknown</span> : <time dateTime={at}>{utc(at)}</time>;
}

/** `host:port`. On a narrow screen the host may wrap anywhere, but the port stays in one piece. */
export function Address({ text }: { text: string }) {
  const [host = "", port] = text.split(/(?=:\d+$)/);
  return (
    <bdi>
      {plain(host)}
      <span class="port">{port}</span>
    </bdi>
  );
}

/** In a table's row the keys are on the row, and so not on its link. */
export function LockLink({ resource }: { resource: string }) {
  return (
    <a href={toLock(resource)} tabIndex={-1}>
      <bdi>{plain(resource)}</bdi>
    </a>
  );
}

/** Counts down what was answered, from before it was asked for. */
export function Remaining({ ms, sentAt, of }: { ms: number; sentAt: number; of?: number | undefined }) {
  if (ms === WITHOUT_END_MS) return <span class="time">no end</span>;
  const left = ms - (now.value - sentAt);
  const part = of ? Math.min(1, Math.max(0, left / of)) : 1;
  const level = left <= 0 ? "bad" : part < 1 / 3 ? "warn" : "";
  return <span class={`time ${level}`}>{left <= 0 ? "ending" : duration(left)}</span>;
}

/** Counts up. */
export function Elapsed({ ms, sentAt }: { ms: number; sentAt: number }) {
  return <span class="time">{duration(ms + now.value - sentAt)}</span>;
}

/** How much is left, as a bar; the number stands next to it. */
export function Bar({ part, level = "" }: { part: number; level?: string }) {
  const width = `${Math.round(Math.min(1, Math.max(0, part)) * 100)}%`;
  return (
    <span class={`bar ${level}`} aria-hidden="true">
      <span style={{ width }} />
    </span>
  );
}

export function Empty({ children }: { children: ComponentChildren }) {
  return <div class="empty">{children}</div>;
}

/** A named value, in a list of class `facts`. */
export function Fact({ name, children }: { name: string; children: ComponentChildren }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}
