// Links to the names that the user may read, if those aren't all names.
import { readable, readsPrefix } from "../state/rights";
import { route, toLock, toPrefix } from "../state/route";
import { Foreign } from "./text";

export function ReadableNames() {
  if (readsPrefix("") || readable.value.length === 0) return null;
  const { view } = route.value;
  const list = view === "events" || view === "jobs" ? view : "locks";
  return (
    <nav class="readable" aria-label="What you may read">
      <span class="dim">Your roles let you read</span>
      {readable.value.map(({ prefix, resource = "" }) => {
        const to = prefix === undefined ? toLock(resource) : toPrefix(list, prefix);
        return (
          <a key={to} href={to}>
            <Foreign text={prefix === undefined ? resource : `${prefix}…`} />
          </a>
        );
      })}
    </nav>
  );
}
