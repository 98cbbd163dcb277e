// Decides which rows of a table exist, and keeps the reader's place: while rows are measured, and after going back to the view.
import type { RefObject } from "preact";
import { useLayoutEffect, useReducer, useRef } from "preact/hooks";
import { Remembered } from "../state/remembered";
import { entry } from "../state/route";
import { rowHeight } from "../state/screen";
import { RowHeights } from "./row-heights";

/** Rows beyond what is visible, so that scrolling shows no gap. */
const SPARE = 12;
/** How far a row may have moved in its list, and still be found again. */
const MOVED_MAX = 2_000;

/** Where the reader is in a table. */
interface Place {
  heights: RowHeights;
  /** The first visible row, and how many pixels of it are scrolled away. */
  index: number;
  name: string;
  within: number;
  /** The row that the keys are on. */
  active: number;
  hasFocus: boolean;
}

const places = new Remembered<Place>();

interface Table {
  key: string;
  heights: RowHeights;
  scrollTop: number;
  active: number;
  /** The place to return to, until its row is loaded or the user moves. */
  returning: Place | undefined;
  /** What the active row gets once it is drawn. */
  awaits: "focus" | "focus and view" | null;
}

export interface RowWindow {
  /** The rows from `first` to before `last` are drawn. */
  first: number;
  last: number;
  active: number;
  /** The heights of the rows that aren't drawn, in pixels. */
  above: number;
  below: number;
  topOf: (index: number) => number;
  /** Moves the focus by so many rows. */
  step: (by: number) => void;
  /** The active row's element, also while the focus is still on its way there. */
  activeRow: () => HTMLElement | null;
  onFocus: (index: number) => void;
  onScroll: () => void;
  /** The user has taken over, so the table stops returning to its old place. */
  onInput: () => void;
}

export function useRowWindow(box: RefObject<HTMLElement | null>, label: string, count: number, name: (index: number) => string): RowWindow {
  const [, redraw] = useReducer<number, void>((drawn) => drawn + 1, 0);
  const key = `${entry.value} ${label}`;
  const kept = useRef<Table | null>(null);
  const isNew = kept.current?.key !== key;
  const table = isNew || !kept.current ? newTable(key) : kept.current;
  kept.current = table;
  const { heights, active: drawnActive } = table;
  const hadFocus = box.current?.contains(document.activeElement);
  heights.least = rowHeight.value;
  const clamped = (index: number) => Math.max(0, Math.min(count - 1, index));
  const activeRow = () => box.current?.querySelector<HTMLElement>(`[data-index="${clamped(table.active)}"]`) ?? null;

  useLayoutEffect(() => {
    const sizes = new ResizeObserver(() => redraw());
    for (const element of [box.current, box.current?.querySelector(".body")]) if (element) sizes.observe(element);
    return () => sizes.disconnect();
  }, [box]);

  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    if (isNew) element.scrollTop = 0;
    const hasChanged = measure(element, heights, count);
    // A row loses the focus when it is moved among the others, or leaves the list.
    if (hadFocus && document.activeElement === document.body) table.awaits ??= "focus";
    if (table.returning && count > 0) returnTo(table.returning, table, element, count, name);
    if (hasChanged || element.scrollTop !== table.scrollTop || table.active !== drawnActive) {
      table.scrollTop = element.scrollTop;
      return redraw();
    }
    if (table.awaits !== null) {
      const row = activeRow();
      if (table.awaits === "focus and view") row?.scrollIntoView({ block: "nearest" });
      table.awaits = null;
      row?.focus({ preventScroll: true });
      return redraw();
    }
    if (!table.returning && count > 0) places.set(key, placeOf(table, element, count, name));
  });

  const first = Math.max(0, heights.indexAt(table.scrollTop, count) - SPARE);
  const last = Math.min(count, heights.indexAt(table.scrollTop + innerHeight, count) + SPARE);
  return {
    first,
    last,
    active: clamped(table.active),
    above: heights.top(first),
    below: heights.top(count) - heights.top(last),
    topOf: (index) => heights.top(index),
    activeRow,
    step: (by) => {
      table.active = clamped(clamped(table.active) + by);
      table.awaits = "focus and view";
      const isDrawn = table.active >= first && table.active < last;
      if (box.current && !isDrawn) {
        box.current.scrollTop = heights.top(table.active);
        table.scrollTop = box.current.scrollTop;
      }
      redraw();
    },
    onFocus: (index) => {
      table.active = index;
      table.awaits = null;
      redraw();
    },
    onScroll: () => {
      table.scrollTop = box.current?.scrollTop ?? 0;
      redraw();
    },
    onInput: () => (table.returning = undefined),
  };
}

function newTable(key: string): Table {
  const returning = places.get(key);
  return { key, heights: returning?.heights ?? new RowHeights(rowHeight.peek()), scrollTop: 0, active: 0, returning, awaits: null };
}

/** Records the heights of the drawn rows, and scrolls so that the first visible row stays. Returns whether any has changed. */
function measure(element: HTMLElement, heights: RowHeights, count: number): boolean {
  const visible = heights.indexAt(element.scrollTop, count);
  let [hasChanged, grownAbove] = [false, 0];
  for (const row of element.querySelectorAll<HTMLElement>(".body .row:not(.parked)")) {
    const index = Number(row.dataset["index"]);
    const change = heights.record(index, row.getBoundingClientRect().height);
    hasChanged ||= change !== 0;
    if (index < visible) grownAbove += change;
  }
  if (grownAbove !== 0) element.scrollTop += grownAbove;
  return hasChanged;
}

function placeOf({ heights, active }: Table, element: HTMLElement, count: number, name: (index: number) => string): Place {
  const index = heights.indexAt(element.scrollTop, count);
  const within = element.scrollTop - heights.top(index);
  return { heights, index, name: name(index), within, active, hasFocus: element.contains(document.activeElement) };
}

/** Scrolls to the row that was at the top. If the list doesn't reach that far yet, scrolling to its end makes it load more. */
function returnTo(place: Place, table: Table, element: HTMLElement, count: number, name: (index: number) => string): void {
  let found = place.index === 0 ? 0 : undefined;
  for (let distance = 0; found === undefined && distance <= MOVED_MAX; distance += 1) {
    found = [place.index + distance, place.index - distance].find((index) => index >= 0 && index < count && name(index) === place.name);
  }
  const index = found ?? Math.min(place.index, count - 1);
  element.scrollTop = table.heights.top(index) + place.within;
  if (found === undefined && index < place.index) return;
  table.returning = undefined;
  table.active = place.active + index - place.index;
  if (place.hasFocus && document.activeElement === document.body) table.awaits = "focus";
}
