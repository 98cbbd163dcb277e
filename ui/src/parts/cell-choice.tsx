// Lets the user limit a view to one cell. Nothing is shown outside a federation.
import { allCells, chosenCell, failedCells, ownCell, toCell } from "../state/cells";
import { firstPage } from "../state/route";
import { plain } from "./words";

/** What a view shows while no cell is chosen. */
export type CellScope = "all cells" | "own cell";

export function CellChoice({ scope }: { scope: CellScope }) {
  const names = new Set([...allCells.value.map((cell) => cell.name), ownCell.value, chosenCell].filter((name) => name !== undefined));
  if (names.size === 0) return null;
  const shown = chosenCell ?? (scope === "own cell" ? ownCell.value : "");
  return (
    <label class="search">
      <span class="dim">cell</span>
      <select value={shown} onChange={(event) => location.assign(toCell(event.currentTarget.value, firstPage.value))}>
        {scope === "all cells" && <option value="">all cells</option>}
        {[...names].map((name) => (
          <option key={name} value={name}>
            {plain(name)}
          </option>
        ))}
      </select>
    </label>
  );
}

/** A list of several cells fails if one of them does, so this links to the same view of each other cell. */
export function ServingCells() {
  const serving = allCells.value.filter((cell) => cell.state === "serving");
  if (chosenCell !== undefined || failedCells.value.length === 0 || serving.length === 0) return null;
  return (
    <p class="note warn serving">
      A list of all cells needs each of them. Show one that is serving:
      {serving.map(({ name }) => (
        <a key={name} href={toCell(name, firstPage.value)}>
          {plain(name)}
        </a>
      ))}
    </p>
  );
}
