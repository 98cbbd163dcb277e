// The default engine: it passes each call to the worker thread, which has the connections and renews.
//
// Results are copied before the program gets them. Under jest, the objects of a message have other prototypes than the
// program's own.

import type { Cancellation } from "../cancellation.js";
import type { Clock } from "../clock.js";
import { closed } from "../errors.js";
import { IdMap } from "../id-map.js";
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
  packError,
  packNames,
  packSpec,
  RESULT,
  type Reply,
  type ToClient,
  type ToWorker,
  unpackError,
  unpackNames,
} from "./messages.js";
import { type Place, SharedFacts } from "./shared-facts.js";
import { Thread } from "./thread.js";

/** How long after its deadline a release is waited for at an exit. Only a thread that is stuck or dead takes so long. */
const STUCK_AFTER_MS = 5_000;
/** Distant deadlines are looked at early, at multiples of this time, so that many leases share a wake-up. */
const LOOK_TOGETHER_MS = 500;

/** A lease that the worker thread keeps. */
class RemoteLease implements KeptLease {
  readonly names: LeaseNames;
  readonly look: Entry<RemoteLease> = new Entry<RemoteLease>(this);
  onChange?: () => void;
  readonly #shared: SharedFacts;
  readonly #session: SharedFacts | undefined;
  readonly #isGone: () => boolean;

  constructor(names: LeaseNames, place: Place, sessionPlace: Place | undefined, isGone: () => boolean) {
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
  readonly #replies = new IdMap<(reply: Reply) => void>();
  readonly #leases = new IdMap<RemoteLease>();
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
  #block: BigInt64Array = new BigInt64Array();

  constructor(opening: Opening, clock: Clock) {
    this.#clock = clock;
    this.#client = this.#thread.join({ heard: (message) => this.#heard(message), gone: (why) => this.#gone(why) });
    this.#post(["open", opening]);
  }

  connected(): Promise<void> {
    return this.#order(["connected"]);
  }

  nodes(): Promise<Nodes> {
    return this.#order(["nodes"]);
  }

  async acquire(spec: LockSpec, cancellation: Cancellation): Promise<KeptLease> {
    try {
      return this.#keep(await this.#order(["acquire", packSpec(spec)], cancellation));
    } catch (error) {
      if (this.#unsettledCount++ === 0) void this.#background.add(this.#settle());
      throw error;
    }
  }

  async adopt(spec: LockSpec, grant: GrantNames, cancellation: Cancellation): Promise<KeptLease> {
    return this.#keep(await this.#order(["adopt", packSpec(spec), grant], cancellation));
  }

  async status(resource: string, cancellation: Cancellation): Promise<Status> {
    const status = await this.#order<Status>(["status", resource], cancellation);
    return status.held ? { ...status, permits: status.permits && { ...status.permits } } : { ...status };
  }

  release(names: LeaseNames, closeMs = 0, cause?: string): Promise<void> {
    this.#remove(names.key);
    return this.#background.add(this.#order(["release", packNames(names), closeMs, cause]));
  }

  releaseAsDone(names: LeaseNames, deadline: number): DoneRelease {
    this.#remove(names.key);
    const result = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    return {
      confirmed: this.#background.add(this.#order(["releaseAsDone", packNames(names), deadline, result])),
      block: () => {
        this.#thread.outbox.flush();
        Atomics.wait(result, 0, RESULT.pending, deadline - this.#clock.now() + STUCK_AFTER_MS);
        return Atomics.load(result, 0) === RESULT.confirmed;
      },
    };
  }

  async transfer(names: LeaseNames, to: Recipient): Promise<Transferred> {
    this.#remove(names.key);
    const transferred = await this.#background.add(this.#order<Transferred>(["transfer", packNames(names), to]));
    return { ...transferred, resources: [...transferred.resources] };
  }

  forget(key: number): void {
    this.#remove(key);
    this.#post(["forget", key]);
    // The program may be in synchronous work, during which the thread must not renew what counts as lost.
    this.#thread.outbox.flush();
  }

  async finish(): Promise<void> {
    await Promise.allSettled([this.#order(["finish"]), this.#background.settled()]);
  }

  async wake(): Promise<void> {
    await Promise.allSettled([this.#order(["wake"])]);
    this.#changed(this.#leases.values());
  }

  async renewed(): Promise<void> {
    await Promise.allSettled([this.#order(["renewed"])]);
    this.#changed(this.#leases.values());
  }

  async stop(): Promise<void> {
    this.#gone("the client is closed");
    this.#thread.leave(this.#client);
  }

  /** Keeps the process alive until the requests are taken back. Thousands may fail together, so they share an order. */
  async #settle(): Promise<void> {
    while (this.#unsettledCount > 0) {
      const count = this.#unsettledCount;
      await this.#order(["settled"]);
      this.#unsettledCount -= count;
    }
  }

  #keep(lease: RemoteLease): KeptLease {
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
    const over: RemoteLease[] = [];
    for (const lease of this.#looks.upTo(steady)) {
      const remainingMs = remainingAt(lease.facts, now);
      if (remainingMs > 0) {
        this.#planLook(lease, steady, remainingMs);
      } else {
        this.#looks.delete(lease.look);
        over.push(lease);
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

  /** A cancelled order still waits for its reply: a lease that came first has to reach who can release it. */
  async #order<T>(order: Order, cancellation?: Cancellation): Promise<T> {
    const id = ++this.#lastId;
    cancellation?.listen(() => {
      if (this.#replies.get(id)) this.#post(["cancel", id]);
    });
    if (this.#whyGone !== undefined) throw closed("not_applied", this.#whyGone);
    this.#post(["order", id, order]);
    const reply = await keepAlive(new Promise<Reply>((resolve) => this.#replies.set(id, resolve)));
    if (reply[0] === "resolved") return reply[2] as T;
    cancellation?.throwIfCancelled();
    // An error that is made here has the caller in its stack.
    throw unpackError(reply[2]);
  }

  #heard(message: ToClient): void {
    if (message[0] === "block") {
      this.#block = message[1];
    } else if (message[0] === "changed") {
      this.#post(["seen"]);
      this.#changed(message[1].flatMap((key) => this.#leases.get(key) ?? []));
    } else if (message[0] === "kept") {
      const [, id, names, firstCell, sessionPlace] = message;
      const lease = new RemoteLease(unpackNames(names), [this.#block, firstCell], sessionPlace, this.#isGone);
      this.#heard(["resolved", id, lease]);
    } else {
      this.#replies.get(message[1])?.(message);
      this.#replies.delete(message[1]);
    }
  }

  #changed(leases: RemoteLease[]): void {
    for (const lease of leases) lease.onChange?.();
  }

  #gone(why: string): void {
    this.#whyGone ??= why;
    this.#clearTimer();
    for (const reply of this.#replies.values()) reply(["rejected", 0, packError(closed("unknown", this.#whyGone))]);
    this.#replies.clear();
    this.#changed(this.#leases.values());
  }

  #post(message: ToWorker): void {
    this.#thread.outbox.post(this.#client, message);
  }
}
