// Splits the body of a response into Server-Sent Events.

import { wrongAnswer } from "../errors.js";
import { isCursor } from "../validate.js";
import { type Exchange, TEXT_LENGTH_MAX } from "./exchange.js";

export interface SentEvent {
  /** A revision, or a cursor if the events are of several cells. */
  id?: number | string;
  name?: string;
  data?: string;
}

export class EventStream {
  readonly exchange: Exchange;
  #unread = "";

  constructor(exchange: Exchange) {
    this.exchange = exchange;
  }

  /** Returns the next event, which is empty for a comment. Throws when the stream ends, breaks or stays silent. */
  async next(silenceMsMax: number): Promise<SentEvent> {
    for (;;) {
      const end = /\r?\n\r?\n/.exec(this.#unread);
      if (end) {
        this.#unread = end.input.slice(end.index + end[0].length);
        return parse(end.input.slice(0, end.index));
      }
      if (this.#unread.length > TEXT_LENGTH_MAX) throw wrongAnswer();
      const part = await this.exchange.read(silenceMsMax);
      if (part === undefined) throw new Error("the stream has ended");
      this.#unread += part;
    }
  }
}

function parse(block: string): SentEvent {
  const event: SentEvent = {};
  for (const line of block.split(/\r?\n/)) {
    const [, field, value = ""] = /^(\w+): ?(.*)$/s.exec(line) ?? [];
    if (field === "event") event.name = value;
    if (field === "data") event.data = event.data === undefined ? value : `${event.data}\n${value}`;
    if (field === "id") event.id = /^\d+$/.test(value) ? Number(value) : value;
  }
  if (event.id !== undefined && !Number.isSafeInteger(event.id) && !isCursor(event.id)) throw wrongAnswer();
  return event;
}
