// Follows the event stream. It uses fetch because EventSource hides error responses and events of unknown kinds.
import { cellHeader, pauseAfter, Refusal } from "./call";
import type { LockEvent, Problem } from "./types";

export interface Listener {
  /** The stream is open. */
  opened(): void;
  /** The stream has read up to here. */
  reached(position: Position): void;
  events(batch: LockEvent[]): void;
  /** It ended, and is tried again after a moment. */
  interrupted(why: string): void;
  /** Events between were lost: the stream goes on from now. */
  gap(why: string): void;
  /** The node is of another cluster than before: its events have other revisions, from the beginning. */
  otherHistory(why: string): void;
}

const AGAIN_AFTER_MS = 1_000;
/** Events that say why the stream ends: the reader was too slow, or may see no more. */
const ENDS = ["compacted", "unauthenticated", "forbidden"];
/** The node gives a sign of life every 10 s. */
const SILENCE_MS = 15_000;

/** Which events are followed: those whose resource begins with `prefix`, in one cell or in all. */
interface Filter {
  prefix: string;
  cell: string | undefined;
}

/** Follows the events after `start`, or else from now on, until `signal`. */
export async function follow(filter: Filter, start: Position | undefined, listener: Listener, signal: AbortSignal): Promise<void> {
  const position: Position = { after: null, cluster: null, ...start };
  while (!signal.aborted) {
    let pause = AGAIN_AFTER_MS;
    try {
      await once(filter, position, listener, signal);
      listener.interrupted("the stream ended");
    } catch (error) {
      if (signal.aborted) return;
      pause = pauseAfter(error, AGAIN_AFTER_MS);
      if (error instanceof Lost) {
        position.after = null;
        if (error.code === "other_history") listener.otherHistory(error.message);
        else listener.gap(error.message);
      } else {
        listener.interrupted(error instanceof Error ? error.message : "the stream broke");
      }
    }
    await new Promise((wake) => setTimeout(wake, pause));
  }
}

/** The stream can't go on where it was. */
class Lost extends Error {
  constructor(readonly code: string, why: string) {
    super(why);
  }
}

/** Where the next stream continues, however the last one ended. */
export interface Position {
  /** The last id: a revision, or a cursor if the events are of several cells. */
  after: string | null;
  /** An id means something in the history of one cluster only. */
  cluster: string | null;
}

async function once({ prefix, cell }: Filter, position: Position, listener: Listener, signal: AbortSignal) {
  const query = new URLSearchParams();
  if (prefix) query.set("prefix", prefix);
  if (position.after !== null) query.set("after", position.after);
  if (position.after !== null && position.cluster !== null) query.set("cluster", position.cluster);
  const silence = new AbortController();
  let timer = setTimeout(() => silence.abort(), SILENCE_MS);
  try {
    const ends = AbortSignal.any([signal, silence.signal]);
    const response = await fetch(`./events?${query}`, { cache: "no-store", headers: cellHeader(cell), signal: ends });
    if (!response.ok || !response.body) {
      const problem = (await response.json()) as Problem;
      // `cross_cell`: the prefix has spread to other cells since the last id, which is a single revision.
      const isLost = problem.code === "compacted" || problem.code === "other_history" || problem.reason === "cross_cell";
      throw isLost ? new Lost(problem.code, problem.detail ?? problem.title) : new Refusal(response.status, problem);
    }
    position.cluster = response.headers.get("kunci-cluster");
    listener.opened();
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    const parser = new Parser();
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return;
      clearTimeout(timer);
      timer = setTimeout(() => silence.abort(), SILENCE_MS);
      const batch: LockEvent[] = [];
      for (const message of parser.take(value)) {
        position.after = message.id ?? position.after;
        if (message.id !== null) listener.reached({ ...position });
        if (message.data === "") continue;
        if (ENDS.includes(message.event)) {
          listener.events(batch);
          const problem = JSON.parse(message.data) as Problem;
          throw problem.code === "compacted" ? new Lost(problem.code, problem.detail ?? "") : new Refusal(problem.status, problem);
        }
        batch.push(JSON.parse(message.data) as LockEvent);
      }
      if (batch.length > 0) listener.events(batch);
    }
  } finally {
    clearTimeout(timer);
  }
}

interface Message {
  id: string | null;
  event: string;
  data: string;
}

/** Server-Sent Events, as the node writes them: lines end in `\n`. */
class Parser {
  private rest = "";
  private message: Message = { id: null, event: "", data: "" };

  *take(chunk: string): Generator<Message> {
    const lines = (this.rest + chunk).split("\n");
    this.rest = lines.pop() ?? "";
    for (const line of lines) {
      if (line === "") {
        yield this.message;
        this.message = { id: null, event: "", data: "" };
      } else if (line.startsWith("id: ")) this.message.id = line.slice(4);
      else if (line.startsWith("event: ")) this.message.event = line.slice(7);
      else if (line.startsWith("data: ")) this.message.data += line.slice(6);
    }
  }
}
