// Makes the rows of a table high enough for the names that wrap on a narrow screen.
import type { RefObject } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { isNarrow, rowHeight } from "../state/screen";

/** Space above and below the text of a row, together, in pixels. */
const PADDING = 8;

/**
 * The height of every row in `box`, in pixels. All rows have one height, because the table computes from it which rows are
 * visible. The height grows to fit the tallest row that was shown, and is reset when the table is emptied or changes its width.
 */
export function useRowHeight(box: RefObject<HTMLElement | null>, width: number, isEmpty: boolean): number {
  const [needed, setNeeded] = useState(0);
  const wraps = isNarrow.value;
  const height = Math.max(rowHeight.value, wraps ? needed : 0);

  useLayoutEffect(() => {
    const element = box.current;
    if (!element || !wraps) return undefined;
    const measure = () => Math.max(0, ...[...element.querySelectorAll(".body .row")].map(heightNeeded));
    setNeeded(measure());
    const changes = new MutationObserver(() => {
      const tallest = measure();
      setNeeded((before) => Math.max(before, tallest));
    });
    changes.observe(element, { childList: true, subtree: true, characterData: true });
    return () => changes.disconnect();
  }, [box, wraps, width, isEmpty]);

  // The row at the top stays there when the height changes.
  const previous = useRef(height);
  useLayoutEffect(() => {
    if (box.current) box.current.scrollTop *= height / previous.current;
    previous.current = height;
  }, [box, height]);
  return height;
}

function heightNeeded(row: Element): number {
  const cells = [...row.children].map((cell) => cell.getBoundingClientRect()).filter((cell) => cell.height > 0);
  if (cells.length === 0) return 0;
  return Math.round(Math.max(...cells.map((cell) => cell.bottom)) - Math.min(...cells.map((cell) => cell.top))) + PADDING;
}
