// Follows the cluster's events. A broken stream continues at another node, after the last id.

import { sleep } from "./cancellation.js";
import { KunciError } from "./errors.js";
import type { LockEvent } from "./event.js";
import type { HttpApi } from "./http/api.js";
import { parseEvent, parseProblem } from "./http/bodies.js";
import { EventStream } from "./http/event-stream.js";
import { ANSWER_WITHIN_MS, type Exchange } from "./http/exchange.js";
import { keepAlive } from "./timers.js";
import { errorOf, PAUSE_MS } from "./wire/refusal.js";

/** A node sends a comment every 10 s. */
const SILENCE_MS_MAX = 15_000;

interface Source {
  readonly api: HttpApi;
  readonly prefix: string;
  readonly controller: AbortController;
}

interface Position {
  readonly stream: EventStream;
  /** The last id: a revision, or a cursor. */
  after: number | string;
}

/**
 * The events below a prefix, in order, without a gap or a repeat. {@link Client.watch} makes one, and `for await` reads
 * it. When its node fails or is silent for 15 s, the watch continues at another, and keeps trying through any outage.
 *
 * Leaving the loop closes the watch. It keeps the process alive only while the program waits for an event.
 */
export class Watch implements AsyncIterable<LockEvent>, Disposable {
  readonly #source: Source;
  readonly #events = this.#all();
  #position: Position;
  #eventRevision = 0;
  #isClosed = false;

  private constructor(source: Source, position: Position) {
    this.#source = source;
    this.#position = position;
  }

  /** @internal */
  static async begin(source: Source, after: number | string | undefined): Promise<Watch> {
    try {
      return new Watch(source, await keepAlive(open(source, after)));
    } catch (error) {
      source.controller.abort();
      throw error;
    }
  }

  /**
   * The revision up to which the program has got every event. Pass it as `after` to continue in another watch. If the
   * watch has a {@link cursor}, this is only the revision of the last event, or 0.
   */
  get revision(): number {
    const { after } = this.#position;
    return typeof after === "number" ? after : this.#eventRevision;
  }

  /** If the prefix spans several cells of a federation: the option `cursor` that continues in another watch. */
  get cursor(): string | undefined {
    const { after } = this.#position;
    return typeof after === "string" ? after : undefined;
  }

  /**
   * Returns the watch's one iterator. After an error, the watch is closed.
   *
   * @throws {@link KunciError} with the code `compacted` when the cluster no longer has the next events, or
   * `other_history` when another cluster answers: call {@link Client.list}, and watch after its revision. The codes
   * `unauthenticated` and `forbidden` mean that the client has lost its right, and the kind `closed` that it was closed.
   * @throws The reason of the option `signal`.
   */
  [Symbol.asyncIterator](): AsyncIterableIterator<LockEvent> {
    return this.#events;
  }

  /** Closes the connection. A loop over the watch ends without an error. */
  close(): void {
    this.#isClosed = true;
    this.#source.controller.abort();
  }

  /** Calls {@link close} at the end of `using`. */
  [Symbol.dispose](): void {
    this.close();
  }

  async *#all(): AsyncGenerator<LockEvent, void, void> {
    try {
      for (;;) yield await keepAlive(this.#next());
    } catch (error) {
      if (!this.#isClosed) throw error;
    } finally {
      this.close();
    }
  }

  async #next(): Promise<LockEvent> {
    for (;;) {
      this.#source.controller.signal.throwIfAborted();
      const sent = await this.#position.stream.next(SILENCE_MS_MAX).catch((error: unknown) => {
        if (error instanceof KunciError) throw error;
      });
      // After `unauthenticated`, the next stream shows a newer token from its file, or is refused.
      if (!sent || sent.name === "unauthenticated") {
        this.#position = await this.#resume();
        continue;
      }
      if (sent.name === "compacted" || sent.name === "forbidden") throw errorOf(parseProblem(sent.data ?? ""));
      const event = sent.data ? parseEvent(sent.data) : undefined;
      this.#position.after = sent.id ?? this.#position.after;
      if (!event) continue;
      this.#eventRevision = event.revision;
      return this.cursor === undefined ? event : { ...event, cursor: this.cursor };
    }
  }

  async #resume(): Promise<Position> {
    const broken = this.#position.stream.exchange;
    broken.close();
    for (let pauseMs = PAUSE_MS; ; ) {
      await sleep(pauseMs, this.#source.controller.signal);
      try {
        return await open(this.#source, this.#position.after, broken);
      } catch (error) {
        if (!(error instanceof KunciError) || error.retryAfterMs === undefined) throw error;
        pauseMs = Math.max(error.retryAfterMs, PAUSE_MS);
      }
    }
  }
}

function open(
  { api, prefix, controller }: Source,
  after: number | string | undefined,
  broken?: Exchange,
): Promise<Position> {
  return api.get({
    path: "/events",
    query: { prefix, after },
    cluster: broken?.cluster,
    avoid: broken?.address,
    signal: controller.signal,
    async read(exchange) {
      const stream = new EventStream(exchange);
      // A stream first names its position. Without that, a second stream would skip the events in between.
      let id = after;
      while (id === undefined) id = (await stream.next(ANSWER_WITHIN_MS)).id;
      return { stream, after: id };
    },
  });
}
