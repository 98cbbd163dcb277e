// The view of a federation: its cells, the moves under way, and which cell owns what.
import type { Cell, CellsBody, Move } from "../api/types";
import { LockRows } from "../parts/lock-rows";
import { Rows } from "../parts/rows";
import { Empty, Foreign, Remaining } from "../parts/text";
import { View } from "../parts/view";
import { count, plain } from "../parts/words";
import { EVERY_MS, failedCells, federation, ownCell, toCell } from "../state/cells";
import { cluster } from "../state/cluster";
import { toPrefix } from "../state/route";

const ALL_SLOTS = "0-1023";
/** A node stops counting the locks of a move here. */
const HELD_MAX = 1_000;

export function CellsView() {
  const polled = federation.value;
  const { answer, error } = polled;
  if (ownCell.value === undefined && cluster.value.answer) {
    return (
      <View title="Cells">
        <Empty>This cluster belongs to no federation.</Empty>
      </View>
    );
  }
  return (
    <View title="Cells" seen={{ polled, everyMs: EVERY_MS }} curl={[{ path: "cells" }]}>
      {answer ? (
        <>
          <CellTable cells={answer.body.cells} />
          <h2>Moves {failedCells.value.length > 0 && <span class="dim">from the cells that answer</span>}</h2>
          {answer.body.moves.length === 0 && <Empty>No move is under way.</Empty>}
          {answer.body.moves.map((move) => (
            <MoveSection key={`${move.namespace}/${move.slots}`} move={move} sentAt={answer.sentAt} />
          ))}
          <Placements body={answer.body} />
        </>
      ) : (
        <Empty>{error ? "" : "Loading…"}</Empty>
      )}
    </View>
  );
}

function CellTable({ cells }: { cells: Cell[] }) {
  const known = (value: number | undefined) => (value === undefined ? <span class="dim">unknown</span> : count(value));
  return (
    <table class="nodes" aria-label="Cells">
      <thead>
        <tr>
          <th>cell</th>
          <th>state</th>
          <th class="right">leases and keys</th>
          <th class="right">waiters</th>
          <th class="right">number</th>
          <th class="right">settings revision</th>
          <th>addresses</th>
        </tr>
      </thead>
      <tbody>
        {cells.map((cell) => (
          <tr key={cell.number} data-cell={cell.name}>
            <td>
              <a href={toCell(cell.name, "#/cluster")}>{plain(cell.name)}</a> {cell.name === ownCell.value && <span class="tag">this cell</span>}
            </td>
            <td>
              <span class={`state ${cell.state === "serving" ? "good" : "bad"}`}>{cell.state}</span> {cell.detail && <Foreign text={cell.detail} />}
            </td>
            <td class="right" data-label="leases and keys">{known(cell.held)}</td>
            <td class="right" data-label="waiters">{known(cell.waiters)}</td>
            <td class="right" data-label="number">{cell.number}</td>
            <td class="right" data-label="settings revision">{cell.settingsRevision ?? known(undefined)}</td>
            <td class="mono" data-label="addresses">
              <Foreign text={cell.addresses.join(", ")} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function MoveSection({ move, sentAt }: { move: Move; sentAt: number }) {
  const at = (index: number) => {
    const lock = move.holders[index];
    return lock && { lock: { ...lock, cell: move.from }, sentAt };
  };
  return (
    <section class="move" aria-label={`Move of ${plain(move.namespace)}`}>
      <p>
        <b>
          <Namespace name={move.namespace} />
        </b>
        {move.slots !== ALL_SLOTS && `, slots ${move.slots},`} from <Foreign text={move.from} /> to <Foreign text={move.to} />{" "}
        <span class="state warn">{move.phase}</span> <Progress move={move} sentAt={sentAt} />
      </p>
      {move.holders.length > 0 && <LockRows label="Locks that the move waits for" count={move.holders.length} at={at} most={5} empty="" />}
    </section>
  );
}

function Progress({ move: { phase, held, holders, remainingMs = 0 }, sentAt }: { move: Move; sentAt: number }) {
  switch (phase) {
    case "copying":
      return <>The source still serves these locks.</>;
    case "draining": {
      const locks = held === 1 ? "1 lock" : `${held >= HELD_MAX ? "at least " : ""}${count(held)} locks`;
      return <>{`It waits for ${locks}${holders.length < held ? ` (${holders.length} shown)` : ""}.`}</>;
    }
    case "waiting":
      return (
        <>
          Nothing is held. Time left of the retry window: <Remaining ms={remainingMs} sentAt={sentAt} />
        </>
      );
    case "sealed":
      return <>Requests wait until the target has taken over.</>;
    case "aborting":
      return <>It waits for the target to decide about the abort.</>;
    default:
      return null;
  }
}

function Placements({ body: { placements, cells } }: { body: CellsBody }) {
  return (
    <>
      <h2>
        Placements <span class="dim">every other namespace is in {plain(cells[0]?.name ?? "")}</span>
      </h2>
      <Rows
        label="Placements"
        columns="placements"
        head={["namespace", "slots", "cell"]}
        count={placements.length}
        most={16}
        name={(index) => `${placements[index]?.namespace}/${placements[index]?.slots}`}
        cells={(index) => {
          const placement = placements[index];
          if (!placement) return [];
          const { namespace, slots, cell } = placement;
          return [
            <a href={toCell(cell, toPrefix("locks", `${namespace}/`))} tabIndex={-1}>
              <Namespace name={namespace} />
            </a>,
            slots === ALL_SLOTS ? "all" : slots,
            <Foreign text={cell} />,
          ];
        }}
        empty={<Empty>No namespace has been assigned to a cell.</Empty>}
      />
    </>
  );
}

function Namespace({ name }: { name: string }) {
  return name === "" ? <i>names that begin with /</i> : <Foreign text={name} />;
}
