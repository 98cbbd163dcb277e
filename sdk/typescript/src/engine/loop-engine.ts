// Runs the engine on the current thread's event loop. A call goes to the cell of its name, or of its lease.

import type { Cancellation } from "../cancellation.js";
import type { Clock } from "../clock.js";
import { wrongAnswer } from "../errors.js";
import type { Nodes } from "../links/links.js";
import type { Status } from "../status.js";
import type { Transferred } from "../transferred.js";
import type { GrantNames } from "../wire/answer.js";
import { errorOf } from "../wire/refusal.js";
import type { LockRequest, Recipient } from "../wire/request.js";
import { Acquisition } from "./acquisition.js";
import type { Cell } from "./cell.js";
import { Cells } from "./cells.js";
import type { DoneRelease, Engine, KeptLease, LeaseNames, LockSpec, Settings } from "./engine.js";
import { NotHere, Routing } from "./routing.js";

export class LoopEngine implements Engine {
  readonly #cells: Cells;

  constructor(settings: Settings, clock: Clock) {
    this.#cells = new Cells(settings, clock);
  }

  connected(): Promise<void> {
    return this.#cells.home.links.anyUp();
  }

  async nodes(): Promise<Nodes> {
    return this.#cells.entry.links.nodes;
  }

  acquire(spec: LockSpec, cancellation: Cancellation): Promise<KeptLease> {
    return new Acquisition(this.#cells, spec, cancellation).run();
  }

  async adopt(spec: LockSpec, grant: GrantNames, cancellation: Cancellation): Promise<KeptLease> {
    const request = { op: "N", resource: spec.resource, leaseId: grant.leaseId, ttlMs: spec.timing.ttlMs } as const;
    // Unlike an acquirer, this caller may lack the right to renew, and must get that error.
    const { cell, sentAt, outcome } = await this.#askOwner(request, cancellation);
    if (outcome.type !== "renewed") throw outcome.type === "refused" ? errorOf(outcome) : wrongAnswer();
    return new Acquisition(this.#cells, spec, cancellation).adopt(cell, grant, { ...outcome, sentAt });
  }

  async status(resource: string, cancellation: Cancellation): Promise<Status> {
    const { outcome } = await this.#askOwner({ op: "Q", resource }, cancellation);
    if (outcome.type === "status") return outcome.status;
    throw outcome.type === "refused" ? errorOf(outcome) : wrongAnswer();
  }

  release(names: LeaseNames, closeMs = 0, cause?: string): Promise<void> {
    return this.#cellOf(names).release(names, closeMs, cause);
  }

  releaseAsDone(names: LeaseNames, deadline: number): DoneRelease {
    return { confirmed: this.#cellOf(names).releaseAsDone(names, deadline) };
  }

  transfer(names: LeaseNames, to: Recipient): Promise<Transferred> {
    return this.#cellOf(names).transfer(names, to);
  }

  forget(key: number): void {
    for (const cell of this.#cells.all) cell.leases.forget(key);
  }

  /** Waits for the releases and cancellations that are under way. */
  settled(): Promise<void> {
    return this.#inEachCell((cell) => cell.settled());
  }

  finish(): Promise<void> {
    return this.#inEachCell((cell) => cell.finish());
  }

  async wake(): Promise<void> {
    for (const cell of this.#cells.all) cell.keeper.look();
  }

  renewed(): Promise<void> {
    return this.#inEachCell((cell) => cell.keeper.renewals.settled());
  }

  stop(): Promise<void> {
    return this.#cells.stop();
  }

  #askOwner(request: LockRequest, cancellation: Cancellation) {
    return new Routing(this.#cells, request.resource, cancellation).run(async (cell) => {
      const sentAt = cell.links.clock.now();
      const outcome = await cell.retry(request, { caller: cancellation });
      return NotHere.from(outcome) ?? { cell, sentAt, outcome };
    });
  }

  #cellOf({ cell }: LeaseNames): Cell {
    return this.#cells.all[cell] ?? this.#cells.home;
  }

  async #inEachCell(work: (cell: Cell) => Promise<void>): Promise<void> {
    await Promise.all(this.#cells.all.map(work));
  }
}
