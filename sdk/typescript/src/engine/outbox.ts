// Sends the messages of one turn to another thread together, so that concurrent calls wake it once.

import { soon, steadyNow } from "../timers.js";
import type { Batch } from "./messages.js";

interface Port {
  postMessage(batch: unknown): void;
}

export class Outbox<Message> {
  readonly #port: Port;
  readonly #messages: (readonly [number, Message])[] = [];

  constructor(port: Port) {
    this.#port = port;
  }

  post(client: number, message: Message): void {
    if (this.#messages.push([client, message]) === 1) soon(() => this.flush());
  }

  flush(): void {
    if (this.#messages.length === 0) return;
    this.#port.postMessage([steadyNow(), this.#messages.splice(0)] satisfies Batch<Message>);
  }
}
