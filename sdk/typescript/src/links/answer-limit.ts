// One time limit for the calls that a link takes in one turn, and whose answers may take equally long.

import { steadyNow, TimeLimit } from "../timers.js";
import type { Call } from "./call.js";

export class AnswerLimit {
  readonly #calls: Call[] = [];
  #waitingCount = 0;
  #limit: TimeLimit | undefined;

  add(call: Call): void {
    call.limit = this;
    this.#calls.push(call);
    this.#waitingCount++;
  }

  /** One of the calls needs the limit no longer. */
  leave(): void {
    if (--this.#waitingCount === 0) this.#limit?.clear();
  }

  start(ms: number, onLate: (call: Call, sentAt: number) => void): void {
    if (this.#waitingCount === 0) return;
    const sentAt = steadyNow();
    this.#limit = new TimeLimit(ms, () => {
      for (const call of this.#calls) if (call.limit === this) onLate(call, sentAt);
    });
  }
}
