// One request on one connection, from the queue to its answer.

import type { Outcome } from "../wire/answer.js";
import type { LeaderRequest } from "../wire/request.js";
import type { AnswerLimit } from "./answer-limit.js";

/** What a caller hears. After `late` it should ask another node, and may still hear one of the others. */
export type CallEvent =
  | { readonly type: "answered"; readonly outcome: Outcome }
  | { readonly type: "not_sent" | "no_answer" | "late"; readonly why: string };

export class Call {
  readonly request: LeaderRequest;
  /** Whether another node was announced as the leader before an answer came. */
  isOvertaken = false;
  limit: AnswerLimit | undefined;
  /** Takes the call out of the queue or the connection that has it now. */
  remove: (() => void) | undefined;
  #listener: ((event: CallEvent) => void) | undefined;
  #isLate = false;

  constructor(request: LeaderRequest, listener: (event: CallEvent) => void) {
    this.request = request;
    this.#listener = listener;
  }

  /** Whether the server may keep the request in a queue. */
  get mayWait(): boolean {
    return this.request.op === "A" && this.request.wait !== "try";
  }

  late(why: string): void {
    if (this.#isLate) return;
    this.#isLate = true;
    this.#leaveLimit();
    this.#listener?.({ type: "late", why });
  }

  finish(event: CallEvent): void {
    const listener = this.#listener;
    this.withdraw();
    listener?.(event);
  }

  /** The caller hears nothing more, and a request that wasn't sent yet won't be sent. */
  withdraw(): void {
    this.#listener = undefined;
    this.#leaveLimit();
    this.remove?.();
    this.remove = undefined;
  }

  #leaveLimit(): void {
    this.limit?.leave();
    this.limit = undefined;
  }
}
