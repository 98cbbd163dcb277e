// Tracks whether the page is used with a finger.
import { signal } from "@preact/signals";

/** The style sheets use the same query. */
const touched = matchMedia("(max-width: 700px), (pointer: coarse)");

/** The least height of a table's row, in pixels: a finger needs 44. */
export const rowHeight = signal(height());

function height(): number {
  return touched.matches ? 44 : 28;
}

touched.addEventListener("change", () => (rowHeight.value = height()));
