// What the user's rights allow. They only decide which views and buttons the page offers; the node enforces them.
import { computed } from "@preact/signals";
import type { Rule, Scope } from "../api/types";
import { denied } from "./cluster";
import { toLock, toPrefix, type Route } from "./route";
import { who } from "./session";

type ViewName = Route["view"];

/** Whether a rule allows this. Who had to prove nothing may do everything. */
export function may(right: string, resource: string): boolean {
  const me = who.value;
  if (!me) return false;
  return me.caller === undefined || me.rules.some((rule) => rule.rights.includes(right) && covers(rule, resource));
}

function covers({ prefix, resource }: Scope, name: string): boolean {
  return prefix === undefined ? resource === name : name.startsWith(prefix);
}

/** The user's rules, if the node refuses what they don't allow. A node may do so whatever the cluster's mode is. */
const enforced = computed<Rule[] | null>(() => {
  const me = who.value;
  return me?.caller !== undefined && (me.mode === "required" || denied.value) ? me.rules : null;
});

/** The scopes in which the user has a right. While the rights are unknown, the page offers everything. */
function scopesOf(right: string): Scope[] {
  return enforced.value?.filter((rule) => rule.rights.includes(right)) ?? [{ prefix: "" }];
}

/** What the user may read, prefixes first, and without what another of them covers. */
export const readable = computed<Scope[]>(() => {
  const name = (scope: Scope) => scope.prefix ?? scope.resource ?? "";
  const isSingle = (scope: Scope) => Number(scope.prefix === undefined);
  const all = scopesOf("read").sort((a, b) => isSingle(a) - isSingle(b) || (name(a) < name(b) ? -1 : 1));
  return all.filter((scope, index) => !all.slice(0, index).some((earlier) => covers(earlier, name(scope))));
});

/** Whether the user may read all names that begin with `prefix`. */
export function readsPrefix(prefix: string): boolean {
  return readable.value.some((scope) => scope.prefix !== undefined && prefix.startsWith(scope.prefix));
}

/** The URL at which a view of the menu works for this user; null if it always refuses. */
export function allowedUrl(view: ViewName): string | null {
  const [first] = readable.value;
  switch (view) {
    case "cluster":
    case "rates":
    case "cells":
      return scopesOf("monitor").length > 0 ? `#/${view}` : null;
    case "locks":
    case "events":
    case "jobs":
      if (first?.prefix !== undefined) return toPrefix(view, first.prefix);
      return view === "locks" && first?.resource !== undefined ? toLock(first.resource) : null;
    default:
      return readsPrefix("") ? `#/${view}` : null;
  }
}

/** Whether the view can show this user anything. */
export function isAllowed(at: Route): boolean {
  if (at.view === "login" || at.view === "nowhere") return true;
  return "resource" in at ? readable.value.some((scope) => covers(scope, at.resource)) : allowedUrl(at.view) !== null;
}

/** Where the user begins instead, if the first view or a list of all names would be refused. */
export function insteadOf(at: Route): string | null {
  if (at.view === "cluster") return isAllowed(at) ? null : allowedUrl("locks");
  const prefix = at.view === "jobs" ? at.filter.prefix : "prefix" in at ? at.prefix : null;
  return prefix === "" && !readsPrefix("") ? allowedUrl(at.view) : null;
}
