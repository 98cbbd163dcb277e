// The default engine: it passes each call to the worker thread, which has the connections and renews.
//
// Results are copied before the program gets them. Under jest, the objects of a message have other prototypes than the
// program's own.

import type { Cancellation } from "../cancellation.js";
import type { Clock } from "../clock.js";
import { closed } from "../errors.js";
import { Entry, Schedule } from "../lease/schedule.js";
import { type LeaseFacts, remainingAt } from "../lease/state.js";
import type { Nodes } from "../links/links.js";
import type { Status } from "../status.js";
import { Tasks } from "../tasks.js";
import { keepAlive, steadyNow, Timer } from "../timers.js";
import type { Transferred } from "../transferred.js";
import type { GrantNames } from "../wire/answer.js";
import type { Recipient } from "../wire/request.js";
import type { DoneRelease, Engine, KeptLease, LeaseNames, LockSpec } from "./engine.js";
import {
  type Opening,
  type Order,
  type PackedError,
  packError,
  RESULT,
  type SharedLease,
  type ToClient,
  type ToWorker,
  unpackError,
} from "./messages.js";
import { SharedFacts } from "./shared-facts.js";
import { Thread } from "./thread.js";

/** How long after its deadline a release is waited for at an exit. Only a thread that is stuck or dead takes so long. */
const STUCK_AFTER_MS = 5_000;
/** Distant deadlines are looked at early, at multiples of this time, so that many leases share a wake-up. */
const LOOK_TOGETHER_MS = 500;

/** The reply to an order, or why none will come. */
type Reply = { readonly value: unknown } | { readonly error: PackedError };

/** A lease that the worker thread keeps. */
class RemoteLease implements KeptLease {
  readonly names: LeaseNames;
  readonly look: Entry<RemoteLease> = new Entry<RemoteLease>(this);
  onChange?: () => void;
  readonly #shared: SharedFacts;
  readonly #session: SharedFacts | undefined;
  readonly #isGone: () => boolean;

  constructor({ names, place, sessionPlace }: SharedLease, isGone: () => boolean) {
    this.names = names;
    this.#shared = new SharedFacts(place);
    this.#session = sessionPlace && new SharedFacts(sessionPlace);
    this.#isGone = isGone;
  }

  get queueLength(): number {
    return this.#shared.queueLength;
  }

  get facts(): LeaseFacts {
    const facts = this.#shared.read(this.#session);
    return this.#isGone() && !facts.lost ? { ...facts, lost: "client_gone" } : facts;
  }
}

export class WorkerEngine implements Engine {
  readonly #thread = Thread.shared();
  readonly #client: number;
  readonly #replies = new Map<number, (reply: Reply) => void>();
  readonly #leases = new Map<number, RemoteLease>();
  readonly #isGone = (): boolean => this.#whyGone !== undefined;
  readonly #clock: Clock;
  readonly #background = new Tasks();
  /** The leases by the time of {@link steadyNow} at which their deadlines are looked at next. */
  readonly #looks = new Schedule<RemoteLease>();
  #timer: Timer | undefined;
  #ringsAt = Infinity;
  #lastId = 0;
  /** The failed acquires whose requests the thread may still be taking back. */
  #unsettledCount = 0;
  #whyGone: string | undefined;

  constructor(opening: Opening, clock: Clock) {
    this.#clock = clock;
    this.#client = this.#thread.join({ heard: (message) => this.#heard(message), gone: (why) => this.#gone(why) });
    this.#post({ type: "open", ...opening });
  }

  connected(): Promise<void> {
    return this.#order({ type: "connected" });
  }

  nodes(): Promise<Nodes> {
    return this.#order({ type: "nodes" });
  }

  async acquire(spec: LockSpec, cancellation: Cancellation): Promise<KeptLease> {
    try {
      return this.#keep(await this.#orderUntil({ type: "acquire", spec }, cancellation));
    } catch (error) {
      if (this.#unsettledCount++ === 0) void this.#background.add(this.#settle());
      throw error;
    }
  }

  async adopt(spec: LockSpec, grant: GrantNames, cancellation: Cancellation): Promise<KeptLease> {
    return this.#keep(await this.#orderUntil({ type: "adopt", spec, grant }, cancellation));
  }

  async status(resource: string, cancellation: Cancellation): Promise<Status> {
    const status = await this.#orderUntil<Status>({ type: "status", resource }, cancellation);
    return status.held ? { ...status, permits: status.permits && { ...status.permits } } : { ...status };
  }

  release(names: LeaseNames, closeMs = 0): Promise<void> {
    this.#remove(names.key);
    return this.#background.add(this.#order({ type: "release", names, closeMs }));
  }

  releaseAsDone(names: LeaseNames, deadline: number): DoneRelease {
    this.#remove(names.key);
    const result = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    return {
      confirmed: this.#background.add(this.#order({ type: "releaseAsDone", names, deadline, result })),
      block: () => {
        this.#thread.outbox.flush();
        Atomics.wait(result, 0, RESULT.pending, deadline - this.#clock.now() + STUCK_AFTER_MS);
        return Atomics.load(result, 0) === RESULT.confirmed;
      },
    };
  }

  async transfer(names: LeaseNames, to: Recipient): Promise<Transferred> {
    this.#remove(names.key);
    const transferred = await this.#background.add(this.#order<Transferred>({ type: "transfer", names, to }));
    return { ...transferred, resources: [...transferred.resources] };
  }

  forget(key: number): void {
    this.#remove(key);
    this.#post({ type: "forget", key });
    // The program may be in synchronous work, during which the thread must not renew what counts as lost.
    this.#thread.outbox.flush();
  }

  async finish(): Promise<void> {
    await Promise.allSettled([this.#order({ type: "finish" }), this.#background.settled()]);
  }

  async wake(): Promise<void> {
    await Promise.allSettled([this.#order({ type: "wake" })]);
    this.#changed(this.#leases.keys());
  }

  async renewed(): Promise<void> {
    await Promise.allSettled([this.#order({ type: "renewed" })]);
    this.#changed(this.#leases.keys());
  }

  async stop(): Promise<void> {
    this.#gone("the client is closed");
    this.#thread.leave(this.#client);
  }

  /** Keeps the process alive until the requests are taken back. Thousands may fail together, so they share an order. */
  async #settle(): Promise<void> {
    while (this.#unsettledCount > 0) {
      const count = this.#unsettledCount;
      await this.#order({ type: "settled" });
      this.#unsettledCount -= count;
    }
  }

  #keep(shared: SharedLease): KeptLease {
    const lease = new RemoteLease(shared, this.#isGone);
    this.#leases.set(lease.names.key, lease);
    this.#planLook(lease, steadyNow(), remainingAt(lease.facts, this.#clock.now()));
    this.#setTimer();
    return lease;
  }

  /** A thread that is stuck in a system call reports neither a deadline nor its own exit. */
  #lookAtDeadlines(): void {
    this.#clearTimer();
    const steady = steadyNow();
    const now = this.#clock.now();
    const over: number[] = [];
    for (const lease of this.#looks.upTo(steady)) {
      const remainingMs = remainingAt(lease.facts, now);
      if (remainingMs > 0) {
        this.#planLook(lease, steady, remainingMs);
      } else {
        this.#looks.delete(lease.look);
        over.push(lease.names.key);
      }
    }
    this.#setTimer();
    this.#changed(over);
  }

  #planLook(lease: RemoteLease, steady: number, remainingMs: number): void {
    const at = steady + remainingMs;
    this.#looks.set(lease.look, remainingMs > LOOK_TOGETHER_MS ? at - (at % LOOK_TOGETHER_MS) : at);
  }

  /** The timer is only ever moved to an earlier time, so a lock that is held briefly doesn't touch it. */
  #setTimer(): void {
    const { firstAt } = this.#looks;
    if (firstAt >= this.#ringsAt) return;
    this.#timer?.clear();
    this.#ringsAt = firstAt;
    this.#timer = new Timer(firstAt - steadyNow(), () => this.#lookAtDeadlines());
  }

  #clearTimer(): void {
    this.#timer?.clear();
    this.#ringsAt = Infinity;
  }

  #remove(key: number): void {
    const lease = this.#leases.get(key);
    if (lease) this.#looks.delete(lease.look);
    this.#leases.delete(key);
  }

  async #order<T>(order: Order, id = ++this.#lastId): Promise<T> {
    if (this.#whyGone !== undefined) throw closed("not_applied", this.#whyGone);
    this.#post({ type: "order", id, order });
    const reply = await keepAlive(new Promise<Reply>((resolve) => this.#replies.set(id, resolve)));
    // An error that is made here has the caller in its stack.
    if ("error" in reply) throw unpackError(reply.error);
    return reply.value as T;
  }

  /** A cancelled order still waits for its reply: a lease that came first has to reach who can release it. */
  async #orderUntil<T>(order: Order, cancellation: Cancellation): Promise<T> {
    cancellation.throwIfCancelled();
    const id = ++this.#lastId;
    const reply = this.#order<T>(order, id);
    try {
      return await cancellation.wait<T>((resolve, reject) => void reply.then(resolve, reject));
    } catch (error) {
      if (this.#replies.has(id)) this.#post({ type: "cancel", id });
      return reply.catch(() => Promise.reject(error));
    }
  }

  #heard(message: ToClient): void {
    if (message.type === "changed") {
      this.#post({ type: "seen" });
      this.#changed(message.keys);
    } else {
      this.#replies.get(message.id)?.(message);
      this.#replies.delete(message.id);
    }
  }

  #changed(keys: Iterable<number>): void {
    for (const key of keys) this.#leases.get(key)?.onChange?.();
  }

  #gone(why: string): void {
    this.#whyGone ??= why;
    this.#clearTimer();
    for (const reply of this.#replies.values()) reply({ error: packError(closed("unknown", this.#whyGone)) });
    this.#replies.clear();
    this.#changed(this.#leases.keys());
  }

  #post(message: ToWorker): void {
    this.#thread.outbox.post(this.#client, message);
  }
}
