// A held lock, as the program sees it.

import { inspect } from "node:util";
import { failedChecks } from "./checks.js";
import { resourcesOf } from "./engine/engine.js";
import { uncertain, warn } from "./errors.js";
import type { Holding } from "./holding.js";
import { IdMap } from "./id-map.js";
import type { LockState, Loss } from "./lease/state.js";
import { closeMsOf, type ReleaseOptions, recipientOf, type TransferOptions } from "./options.js";
import { Timer } from "./timers.js";
import { hideLeaseId, type Transferred } from "./transferred.js";

/** This is `inspect.custom`, whose name would make the declarations import Node's types. */
const INSPECT: unique symbol = Symbol.for("nodejs.util.inspect.custom");

/** Warns of a forgotten lock, but doesn't release it: the work under it may still be running. */
const forgotten = new FinalizationRegistry<Holding>((holding) => {
  if (holding.read().loss) return;
  const advice = "use `await using`, client.with() or release()";
  warn(`the lock on ${holding.names.resource} was dropped without a release, and stays held: ${advice}`);
});
/** The registry is a burden for the garbage collector, so it gets only the locks that aren't released at once. */
const unregistered = new IdMap<readonly [HeldLock, Holding]>();
const REGISTER_AFTER_MS = 100;
let isRegistrationPlanned = false;
let lastId = 0;

function warnIfForgotten(id: number, lock: HeldLock, holding: Holding): void {
  unregistered.set(id, [lock, holding]);
  if (isRegistrationPlanned) return;
  isRegistrationPlanned = true;
  new Timer(REGISTER_AFTER_MS, () => {
    isRegistrationPlanned = false;
    for (const pair of unregistered.values()) forgotten.register(...pair);
    unregistered.clear();
  });
}

/**
 * A lock that is renewed in the background until it is released or lost.
 *
 * This object doesn't prove that the lock is still held: the process may have been paused, or cut off from the cluster,
 * for longer than the lease lasts. Work that must not overlap calls {@link check} before each step, stops at
 * {@link signal}, and sends {@link token} with each write.
 */
export class HeldLock implements AsyncDisposable {
  /** The locked resource. For a lock on several resources, the first. */
  readonly resource: string;
  /** The owner, as other clients see it. An adopted lock names the owner of its client. */
  readonly owner: string;
  /**
   * The fencing token. Send it with each write: the protected resource remembers the largest token that it has seen,
   * and refuses smaller ones. It is at most `Number.MAX_SAFE_INTEGER`, so it is exact.
   *
   * The token of an exclusive lock is larger than that of every earlier holder. Shared holders or holders of permits
   * that overlap without a gap all get the same token (the epoch).
   */
  readonly token: number;
  readonly #holding: Holding;
  readonly #id = ++lastId;
  #lost: Promise<Loss> | undefined;
  #final: Promise<boolean> | undefined;

  /** @internal */
  constructor(holding: Holding, releasedBy: "program" | "scope") {
    this.resource = holding.names.resource;
    this.owner = holding.names.owner;
    this.token = holding.names.epoch;
    this.#holding = holding;
    if (releasedBy === "program") warnIfForgotten(this.#id, this, holding);
  }

  /** All locked resources, in the order of their names. */
  get resources(): string[] {
    return resourcesOf(this.#holding.names);
  }

  /** The token of this particular lease, which operators see. For an exclusive lock it equals {@link token}. */
  get grantToken(): number {
    return this.#holding.names.token;
  }

  /**
   * The time of {@link JobOptions.cron} that this run stands for, in RFC 3339 with the offset of the calendar's zone,
   * such as `2027-03-01T00:30:00+01:00`. So its first ten characters are the date of a report, and `new Date()` reads
   * it. Every attempt gets the same time, so it serves as an idempotency key. Other locks, and adopted ones, have none.
   */
  get scheduledAt(): string | undefined {
    return this.#holding.names.scheduledAt;
  }

  /**
   * How many requests waited at the last renewal, in the longest of the lock's queues. It is 0 before the first
   * renewal, and in a session until the hold limit is near.
   */
  get queueLength(): number {
    return this.#holding.queueLength;
  }

  /** The lease id. It is enough to renew and release the lock, so logs and JSON of this object leave it out. */
  get leaseId(): string {
    return this.#holding.names.leaseId;
  }

  /** The state now. It is computed from the clock, so it is right at once after a pause or a suspend. */
  get state(): LockState {
    return this.#holding.read().state;
  }

  /**
   * How long the lock is certainly held if no renewal succeeds, in milliseconds; 0 once it is lost. It counts from
   * before the last answered request was sent, minus a margin of 1 % of the TTL and 30 ms.
   */
  get remainingMs(): number {
    return this.#holding.read().remainingMs;
  }

  /**
   * Whether renewals no longer extend the lease, because the policy's maximum hold time is near. The lock will be lost
   * after {@link remainingMs}, unless an operator raises that limit before the next renewal. Then this is false again.
   * Each time that it becomes true, the library emits a process warning.
   */
  get isFinal(): boolean {
    return this.#holding.read().isFinal;
  }

  /**
   * Aborts with a {@link LockLostError} when the lock is lost or released. That needs no answer from a server.
   * Within {@link Client.with} and {@link Election.run} it also follows the caller's signal.
   */
  get signal(): AbortSignal {
    return this.#holding.signal;
  }

  /**
   * Returns if new work may start.
   *
   * @throws {@link LockLostError} when the lock is lost or released.
   * @throws {@link KunciError} of the kind `uncertain` while renewals are failing.
   */
  check(): void {
    const { state, remainingMs } = this.#holding.read();
    if (state === "held") {
      failedChecks.delete(this);
      return;
    }
    failedChecks.add(this);
    throw this.#holding.error() ?? uncertain(this.resource, remainingMs);
  }

  /** Resolves with the reason when the lock is lost or released, and keeps the process alive until then. */
  lost(): Promise<Loss> {
    this.#lost ??= this.#holding.until(({ loss }) => loss);
    return this.#lost;
  }

  /**
   * Resolves with `true` as soon as {@link isFinal} is true, or with `false` if the lock ends before that. After a
   * raised limit, a new call waits until the lock is final again.
   */
  final(): Promise<boolean> {
    this.#final ??= this.#holding
      .until(({ isFinal, loss }) => (isFinal || loss ? isFinal : undefined))
      .finally(() => {
        this.#final = undefined;
      });
    return this.#final;
  }

  /** Yields the current state, and then each state that differs from the one yielded last. It ends after `lost`. */
  async *states(): AsyncGenerator<LockState, void, void> {
    let last: LockState | undefined;
    while (last !== "lost") {
      last = await this.#holding.until<LockState>(({ state }) => (state === last ? undefined : state));
      yield last;
    }
  }

  /**
   * Stops renewing, and waits for 5 s at most until a server confirms the release. A second call has the result
   * of the first.
   *
   * @throws {@link LockLostError} when the lock had been lost or transferred before.
   * @throws {@link KunciError} of the kind `invalid` when `closeMs` is malformed, and the lock stays held; or when the
   * time exceeds the policy's limit, and the lock was released without it.
   * @throws {@link KunciError} when no server confirmed the release. The lease expires then; in a session, the client
   * repeats the release in the background.
   */
  async release(options?: ReleaseOptions): Promise<void> {
    const closeMs = options === undefined ? 0 : closeMsOf(options);
    unregistered.delete(this.#id);
    await this.#holding.release(closeMs);
  }

  /**
   * Transfers the lock to another owner, ahead of all waiters. Send the result to the process that calls
   * {@link Client.adopt}.
   *
   * This lock is lost, as `transferred`, before anything is sent, and whatever the answer is. Its scope ends
   * without an error or a warning.
   *
   * @throws {@link LockLostError} when the lock had ended before.
   * @throws {@link KunciError} when an argument is malformed, and the lock stays held; when a server refused, and the
   * lease was released; or when none decided within 5 s. Then nothing renews, and the old or the new lease expires. Only
   * an old lease in a session is released, in the background, because the session would keep it.
   */
  async transfer(toOwner: string, options: TransferOptions = {}): Promise<Transferred> {
    const to = recipientOf(toOwner, options);
    unregistered.delete(this.#id);
    return hideLeaseId(await this.#holding.transfer(to));
  }

  /**
   * Releases the lock at the end of `await using`. It never rejects, because that would hide the block's own
   * error in a `SuppressedError`: a loss or a failed release is a process warning named `KunciWarning`. End the block
   * with {@link check}, or use {@link Client.with}, to get a loss as an error. Write `return await work()` in the
   * block, because `return work()` releases the lock before the work has ended.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    unregistered.delete(this.#id);
    const lost = await this.#holding.leave();
    if (lost) warn(lost.message);
  }

  /** @internal */
  [INSPECT](): string {
    const { resources, owner, token, state, remainingMs } = this;
    return `HeldLock ${inspect({ resources, owner, token, state, remainingMs })}`;
  }
}
