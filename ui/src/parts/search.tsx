// The field that narrows a view down to names that begin with a text. What was typed is in the URL.
import { useLayoutEffect, useState } from "preact/hooks";
import { go } from "../state/route";

/** Typing is over when nothing was typed for so long. */
const SETTLED_MS = 200;

/** `to` gives the URL of the view with another prefix. */
export function Search({ to, prefix }: { to: (prefix: string) => string; prefix: string }) {
  const [text, setText] = useState(prefix);
  const url = to(text);
  // An ordinary effect runs after the next frame, and would wipe what was typed until then.
  useLayoutEffect(() => setText(prefix), [prefix]);
  useLayoutEffect(() => {
    if (text === prefix) return undefined;
    const timer = setTimeout(() => go(url, true), SETTLED_MS);
    return () => clearTimeout(timer);
  }, [text, prefix, url]);
  return (
    <label class="search">
      <span class="dim">begins with</span>
      <input
        type="search"
        data-search
        value={text}
        placeholder="a prefix, such as orders/"
        spellcheck={false}
        autocomplete="off"
        onInput={(event) => setText(event.currentTarget.value)}
        // Escape leaves the field. A browser would also empty it.
        onKeyDown={(event) => event.key === "Escape" && event.preventDefault()}
      />
    </label>
  );
}
