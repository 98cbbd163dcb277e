// A table that renders only its visible rows and can be used with the arrow keys.
import type { ComponentChildren, TargetedKeyboardEvent } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { rowHeight } from "../state/screen";
import { useRowWindow } from "./row-window";

export interface RowsProps {
  label: string;
  /** Class that says how wide the columns are. */
  columns: string;
  head: string[];
  count: number;
  /** The cells of a row. */
  cells: (index: number) => ComponentChildren[];
  /** What makes a row the same one when it moves. */
  name: (index: number) => string;
  /** Which rows are visible; called when that changes. */
  onVisible?: (first: number, last: number) => void;
  /** Shown in place of rows when there are none. */
  empty?: ComponentChildren;
  /** Grow with the content up to the height of so many short rows, in place of filling the window. */
  most?: number;
}

export function Rows({ label, columns, head, count, cells, name, onVisible, empty, most }: RowsProps) {
  const box = useRef<HTMLDivElement>(null);
  const rows = useRowWindow(box, label, count, name);
  const { first, last, active } = rows;
  useEffect(() => onVisible?.(first, last), [first, last, count, onVisible]);

  // The row that the keys are on exists wherever the table is scrolled to, or the focus would be lost.
  const shown: number[] = [];
  if (count > 0 && active < first) shown.push(active);
  for (let index = first; index < last; index += 1) shown.push(index);
  if (count > 0 && active >= last) shown.push(active);

  const onKeyDown = (event: TargetedKeyboardEvent<HTMLDivElement>) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    rows.onInput();
    const page = Math.max(1, Math.floor(event.currentTarget.clientHeight / (rows.activeRow()?.offsetHeight ?? rowHeight.value)) - 2);
    const steps: Record<string, number> = { ArrowDown: 1, j: 1, ArrowUp: -1, k: -1, PageDown: page, PageUp: -page, Home: -count, End: count };
    const step = steps[event.key];
    const isOnRow = event.target instanceof HTMLElement && event.target.role === "row";
    if (step !== undefined) rows.step(step);
    else if (event.key === "Enter" && isOnRow) rows.activeRow()?.querySelector<HTMLElement>("a, button")?.click();
    else return;
    event.preventDefault();
  };

  return (
    <div
      class={`rows ${columns} ${most === undefined ? "fills" : ""}`}
      style={most === undefined ? {} : { maxHeight: `min(${rowHeight.value * (most + 1) + 2}px, 80vh)` }}
      ref={box}
      role="table"
      aria-label={label}
      aria-rowcount={count + 1}
      onScroll={rows.onScroll}
      onKeyDown={onKeyDown}
      onWheel={rows.onInput}
      onPointerDown={rows.onInput}
    >
      <div class="row header" role="row" aria-rowindex={1}>
        {head.map((title) => (
          <span role="columnheader" key={title}>
            {title}
          </span>
        ))}
      </div>
      {count === 0 && empty}
      <div class="body" role="rowgroup" style={{ paddingTop: `${rows.above}px`, paddingBottom: `${rows.below}px` }}>
        {shown.map((index) => {
          const isParked = index < first || index >= last;
          return (
            <div
              class={isParked ? "row parked" : "row"}
              role="row"
              key={name(index)}
              data-index={index}
              aria-rowindex={index + 2}
              style={isParked ? { top: `${rows.topOf(index)}px` } : {}}
              tabIndex={index === active ? 0 : -1}
              onFocusIn={() => rows.onFocus(index)}
            >
              {cells(index).map((cell, column) => (
                <span role="cell" key={column} data-label={head[column]}>
                  {cell}
                </span>
              ))}
            </div>
          );
        })}
      </div>
    </div>
  );
}
