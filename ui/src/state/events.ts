// The events since the view was opened. Another filter, or going back to the view, reads them again from that moment.
import { useEffect, useRef, useState } from "preact/hooks";
import { follow, type Position } from "../api/stream";
import type { LockEvent } from "../api/types";
import { chosenCell, ownCell } from "./cells";
import { Remembered } from "./remembered";
import { entry } from "./route";

/** More than anybody reads; older ones are in each lock's history. */
export const KEPT = 2_000;
/** Events are shown in steps, however fast they come. */
const STEP_MS = 250;

/** A place in the list at which events are missing. */
export interface Gap {
  id: number;
  why: string;
}

export interface Followed {
  /** Newest first. */
  rows: (LockEvent | Gap)[];
  /** How many events came since the view was opened. */
  seen: number;
  state: "opening" | "open" | "interrupted";
  /** Why it was interrupted. */
  note: string;
}

const NOTHING: Followed = { rows: [], seen: 0, state: "opening", note: "" };

/** Where the stream was when the view was opened. */
interface Start {
  position: Position;
  prefix: string;
}

const starts = new Remembered<Start>();
let gaps = 0;

function gap(why: string): Gap {
  return { id: (gaps += 1), why };
}

export function useEvents(prefix: string): Followed {
  const [shown, setShown] = useState({ prefix, ...NOTHING });
  const start = useRef<Start | undefined>(undefined);
  const key = String(entry.value);
  useEffect(() => {
    const end = new AbortController();
    let now = NOTHING;
    const begin = (at: Start | undefined) => {
      start.current = at;
      if (at) starts.set(key, at);
    };
    begin(starts.get(key) ?? start.current);
    // Another prefix may belong to other cells, in which the old position means nothing.
    if (start.current && start.current.prefix !== prefix && ownCell.value !== undefined && chosenCell === undefined) {
      begin(undefined);
      now = { ...now, rows: [gap("Events from before this filter was set aren't shown.")] };
    }
    const show = (change: Partial<Followed> = {}) => setShown({ prefix, ...(now = { ...now, ...change }) });
    let isShown = true;
    const add = (rows: Followed["rows"], count: number) => {
      now = { ...now, rows: [...rows.slice(-KEPT).reverse(), ...now.rows].slice(0, KEPT), seen: now.seen + count };
      isShown = false;
    };
    const timer = setInterval(() => {
      if (!isShown) show();
      isShown = true;
    }, STEP_MS);
    show();
    void follow(
      { prefix, cell: chosenCell },
      start.current?.position,
      {
        opened: () => show({ state: "open" }),
        reached: (position) => start.current ?? begin({ position, prefix }),
        events: (batch) => add(batch, batch.length),
        interrupted: (note) => show({ state: "interrupted", note }),
        gap: (why) => add([gap(`Some events were missed here: ${why}`)], 0),
        otherHistory: (why) => {
          begin(undefined);
          show({ ...NOTHING, rows: [gap(`This node now belongs to a different cluster, so the list starts again: ${why}`)] });
        },
      },
      end.signal,
    );
    return () => {
      end.abort();
      clearInterval(timer);
    };
  }, [prefix, key]);
  return shown.prefix === prefix ? shown : NOTHING;
}
