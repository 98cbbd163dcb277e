// Tracks whether the screen is narrow or a touch screen.
import { signal } from "@preact/signals";

/** The style sheets use the same two queries. */
const touched = matchMedia("(max-width: 700px), (pointer: coarse)");

/** The least height of a table's row, in pixels: a finger needs 44. */
export const rowHeight = signal(height());

function height(): number {
  return touched.matches ? 44 : 28;
}

const narrow = matchMedia("(max-width: 700px)");

/** Whether the screen is so narrow that names in tables wrap. */
export const isNarrow = signal(narrow.matches);

narrow.addEventListener("change", () => (isNarrow.value = narrow.matches));
touched.addEventListener("change", () => (rowHeight.value = height()));
