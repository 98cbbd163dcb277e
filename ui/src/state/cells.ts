// The federation that this node belongs to, if any, and the cell that the user has chosen.
import { computed, signal } from "@preact/signals";
import { get, Refusal, type Answer } from "../api/call";
import type { Cell, CellsBody } from "../api/types";
import { poll, type Polled } from "./poll";

export const EVERY_MS = 2_000;
/** A cell's revisions leave its number as the remainder of this. */
const CELLS_MAX = 64;

/** It is in the URL before the `#`, so every link keeps it, and another choice loads the page without the old data. */
export const chosenCell = new URLSearchParams(location.search).get("cell") || undefined;

/** The cell of this node; undefined outside a federation. */
export const ownCell = signal<string | undefined>(undefined);
export const federation = signal<Polled<CellsBody>>({ answer: null, error: null });
export const allCells = computed<Cell[]>(() => federation.value.answer?.body.cells ?? []);
export const failedCells = computed(() => allCells.value.filter((cell) => cell.state !== "serving"));
/** The chosen cell, unless it is that of this node. */
export const remoteCell = computed(() => (chosenCell === ownCell.value ? undefined : chosenCell));
/** The node whose metrics are shown, in words. */
export const measuredNode = computed(() => (remoteCell.value === undefined ? "this node" : "the leader"));

let polling: { stop: () => void } | undefined;

/** Takes a response that this node's own cell gave. The cells are polled only in a federation. */
export function noteOwnCell({ cell }: Answer<unknown>): void {
  if (cell === ownCell.value) return;
  ownCell.value = cell;
  polling?.stop();
  federation.value = { answer: null, error: null };
  if (cell === undefined) return;
  polling = poll<CellsBody>(
    (ends) => get<CellsBody>("cells", ends),
    EVERY_MS,
    (told) => {
      if ("answer" in told) {
        federation.value = { answer: told.answer, error: null };
        return;
      }
      const isDenied = told.error instanceof Refusal && told.error.isDenied;
      federation.value = { answer: isDenied ? null : federation.value.answer, error: told.error };
    },
  );
}

export function cellOfRevision(revision: number): string {
  const number = revision % CELLS_MAX;
  return allCells.value.find((cell) => cell.number === number)?.name ?? `number ${number}`;
}

/** The URL of a view for one cell, or for all cells if the name is empty. */
export function toCell(cell: string, view: string): string {
  return `${location.pathname}${cell ? `?${new URLSearchParams({ cell })}` : ""}${view}`;
}
