// Every view has a URL: `#/locks?prefix=orders/`, `#/lock/orders%2F42`.
import { batch, computed, signal } from "@preact/signals";

/** Which jobs are listed. */
export interface JobFilter {
  prefix: string;
  /** Only those that need attention. */
  attention: boolean;
}

export type Route =
  | { view: "cluster" | "cells" | "hot" | "rates" | "expiring" | "login" }
  | { view: "locks" | "events"; prefix: string }
  | { view: "lock" | "job"; resource: string }
  | { view: "jobs"; filter: JobFilter; after: string }
  | { view: "sessions"; after: string }
  | { view: "session"; id: string; after: string; cell: string | undefined }
  | { view: "nowhere"; path: string };

const hash = signal(location.hash);
/** Names the current entry of the browser's history, so that a view can return to where the user has left it. */
export const entry = signal(currentEntry());
addEventListener("hashchange", arrive);

function arrive(): void {
  batch(() => {
    hash.value = location.hash;
    entry.value = currentEntry();
  });
}

function currentEntry(): number {
  if (typeof history.state !== "number") history.replaceState(Math.random(), "");
  return history.state as number;
}

export const route = computed<Route>(() => parse(hash.value));

/** The current view without its page, which means nothing in another cell. */
export const firstPage = computed(() => {
  const at = route.value;
  if (at.view === "jobs") return toJobs(at.filter);
  return at.view === "sessions" ? "#/sessions" : hash.value;
});

export function parse(text: string): Route {
  // These two views have no parameters, so a typed name may have any character.
  const [, named, name = ""] = /^#\/(lock|job)\/(.+)$/s.exec(text) ?? [];
  if (named === "lock" || named === "job") return { view: named, resource: decoded(name) };
  const [, view, rest, query = ""] = /^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/s.exec(text) ?? [];
  if (rest && view !== "session") return { view: "nowhere", path: text };
  const prefix = new URLSearchParams(query).get("prefix") ?? "";
  const after = new URLSearchParams(query).get("after") ?? "";
  const cell = new URLSearchParams(query).get("cell") || undefined;
  switch (view) {
    case "":
    case "cluster":
      return { view: "cluster" };
    case "cells":
    case "hot":
    case "rates":
    case "expiring":
    case "login":
      return { view };
    case "locks":
    case "events":
      return { view, prefix };
    case "jobs":
      return { view, filter: { prefix, attention: new URLSearchParams(query).get("attention") === "true" }, after };
    case "sessions":
      return { view, after };
    case "session":
      return rest && /^[0-9a-f]{1,16}$/.test(rest) ? { view, id: rest, after, cell } : { view: "nowhere", path: text };
    default:
      return { view: "nowhere", path: text };
  }
}

/** A `%` that encodes nothing stays as it was typed. */
function decoded(text: string): string {
  return text.replace(/(%[0-9a-f]{2})+/gi, (encoded) => {
    try {
      return decodeURIComponent(encoded);
    } catch {
      return encoded;
    }
  });
}

export function toLock(resource: string): string {
  return `#/lock/${encodeURIComponent(resource)}`;
}

export function toJob(resource: string): string {
  return `#/job/${encodeURIComponent(resource)}`;
}

/** A filter as parameters, which have the same names in the page's URL and in the node's. */
export function jobParameters({ prefix, attention }: JobFilter): Record<string, string> {
  return { ...(prefix ? { prefix } : {}), ...(attention ? { attention: "true" } : {}) };
}

export function toJobs(filter: JobFilter): string {
  const query = String(new URLSearchParams(jobParameters(filter)));
  return query ? `#/jobs?${query}` : "#/jobs";
}

export function toSession(id: string, cell: string | undefined): string {
  return `#/session/${id}${cell === undefined ? "" : `?${new URLSearchParams({ cell })}`}`;
}

/** The views that list what begins with a prefix. */
export type PrefixView = "locks" | "events" | "jobs";

export function toPrefix(view: PrefixView, prefix: string): string {
  return prefix ? `#/${view}?${new URLSearchParams({ prefix })}` : `#/${view}`;
}

/** Goes there; without a step back in the browser's history when `replace`. */
export function go(to: string, replace = false): void {
  if (replace) history.replaceState(null, "", to);
  else location.hash = to;
  // The browser tells of the change only later, maybe after the next key.
  arrive();
}
