// The client: the public calls, and the choice of its engine.

import { systemClock } from "./clock.js";
import { Core } from "./core.js";
import { Election } from "./election.js";
import type { LockSpec } from "./engine/engine.js";
import { LoopEngine } from "./engine/loop-engine.js";
import { WorkerEngine } from "./engine/worker-engine.js";
import { hasKind, invalid } from "./errors.js";
import { HeldLock } from "./held-lock.js";
import { acquireInOrder, type HeldLocks } from "./held-locks.js";
import type { Holding } from "./holding.js";
import {
  type Abortable,
  type AcquireOptions,
  type ClientOptions,
  type LeaseOptions,
  settingsOf,
  specOf,
  type TryOptions,
} from "./options.js";
import { runUnder } from "./scope.js";
import type { Status } from "./status.js";
import { checkResource } from "./validate.js";

/**
 * A client of one cluster. A program needs one, however many locks it holds.
 *
 * A resource name has 1 to 256 bytes of UTF-8 in NFC, without control characters or white space at its ends.
 * The client keeps the process alive only while one of its calls is under way.
 */
export class Client implements AsyncDisposable {
  readonly #core: Core;

  private constructor(core: Core) {
    this.#core = core;
  }

  /**
   * Connects, and resolves once a node has answered.
   *
   * @throws {@link KunciError} of the kind `invalid` for an option, or `unreachable` when no address answers.
   */
  static async connect(options: ClientOptions & Abortable = {}): Promise<Client> {
    const settings = settingsOf(options);
    options.signal?.throwIfAborted();
    const clock = options.clock ?? systemClock;
    const engine =
      options.renewOn === "worker"
        ? new WorkerEngine({ settings, testClock: options.clock?.memory })
        : new LoopEngine(settings, clock);
    const core = new Core(engine, clock, settings.owner);
    try {
      await core.call(options.signal, (cancellation) =>
        cancellation.wait((resolve, reject) => void engine.connected().then(resolve, reject)),
      );
    } catch (error) {
      await engine.stop();
      throw error;
    }
    return new Client(core);
  }

  /** @internal */
  static coreOf(client: Client): Core {
    return client.#core;
  }

  /** The owner of this client's locks, as other clients see it. */
  get owner(): string {
    return this.#core.owner;
  }

  /**
   * Waits in the queue for the lock. A lock isn't reentrant: a second acquire waits for the first one's release.
   * The option `signal` stops the wait, and has no effect on a lock that was handed out.
   *
   * @throws {@link KunciError} when the wait is over, no server can decide, or an option is invalid. No error
   * leaves a lock behind, except under a chosen {@link TryOptions.requestId}.
   */
  async acquire(resource: string, options: AcquireOptions = {}): Promise<HeldLock> {
    return new HeldLock(await this.#acquire(specOf(resource, options, this.owner), options), "program");
  }

  /**
   * Takes the lock if it is free and nobody waits for it, and returns `null` otherwise.
   *
   * @throws {@link KunciError} as {@link acquire} does.
   */
  async tryAcquire(resource: string, options: TryOptions = {}): Promise<HeldLock | null> {
    const holding = await this.#acquire(once(specOf(resource, options, this.owner)), options).catch(nullIfTaken);
    return holding && new HeldLock(holding, "program");
  }

  /**
   * Acquires the lock, runs `body`, releases the lock, and returns what `body` returned.
   *
   * `lock.signal` tells `body` to stop when the lock is lost or the option `signal` aborts. The lock is renewed
   * until `body` has ended. A failed release is a process warning, and doesn't change the result.
   *
   * @throws The error of {@link acquire}; then `body` didn't run.
   * @throws The body's own error, also when the lock was lost.
   * @throws {@link LockLostError} when the lock was lost, and `body` returned or was stopped by `lock.signal`.
   */
  async with<T>(resource: string, options: AcquireOptions, body: (lock: HeldLock) => T | PromiseLike<T>): Promise<T> {
    if (typeof body !== "function") throw invalid("the body is no function: expected with(resource, options, body)");
    return runUnder(await this.#acquire(specOf(resource, options, this.owner), options), options.signal, body);
  }

  /**
   * Acquires several locks, all or none. They are acquired in the order of their names, so that two clients
   * never wait for each other. `waitMs` is the limit for all of them together.
   *
   * @throws The error of the first lock that wasn't acquired, or {@link LockLostError} when one was lost during
   * the wait for the others. Those that were acquired are released before, the last first.
   */
  async acquireAll(resources: Iterable<string>, options: Omit<AcquireOptions, "requestId"> = {}): Promise<HeldLocks> {
    return this.#acquireAll(this.#specsOf(resources, options), options);
  }

  /**
   * Takes several locks if each of them is free, and returns `null` otherwise.
   *
   * @throws {@link KunciError} as {@link acquireAll} does.
   */
  async tryAcquireAll(
    resources: Iterable<string>,
    options: Omit<TryOptions, "requestId"> = {},
  ): Promise<HeldLocks | null> {
    return this.#acquireAll(this.#specsOf(resources, options).map(once), options).catch(nullIfTaken);
  }

  /**
   * Returns the holder and the queue of a resource.
   *
   * @throws {@link KunciError} when the server refuses, or none decides within 5 s.
   */
  async status(resource: string, { signal }: Abortable = {}): Promise<Status> {
    return this.#core.status(checkResource(resource), signal);
  }

  /**
   * Returns the election whose leader holds `resource`. Nothing is sent yet.
   *
   * @throws {@link KunciError} of the kind `invalid` for the name or an option.
   */
  election(resource: string, options: LeaseOptions = {}): Election {
    const spec = { ...specOf(resource, options, this.owner), wait: Infinity, requestId: undefined };
    return new Election(this.#core, spec);
  }

  /**
   * Refuses new calls, ends those that wait, and resolves when the releases and cancellations in the background
   * are done, which takes 10 s at most. Locks that are still held stay held and renewed, because their work may
   * go on: the connections end with the last of them.
   */
  close(): Promise<void> {
    return this.#core.close();
  }

  /** Calls {@link close} at the end of `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #acquire(spec: LockSpec, { signal }: Abortable): Promise<Holding> {
    return this.#core.call(signal, (cancellation) => this.#core.acquire(spec, cancellation));
  }

  #acquireAll(specs: LockSpec[], { signal }: Abortable): Promise<HeldLocks> {
    return this.#core.call(signal, (cancellation) => acquireInOrder(this.#core, specs, cancellation));
  }

  #specsOf(resources: Iterable<string>, options: AcquireOptions): LockSpec[] {
    // A string is iterable too, and would lock each of its characters.
    if (typeof resources === "string") throw invalid("the resources are one string: expected an array of names");
    return [...new Set([...resources])].map((name) => ({ ...specOf(name, options, this.owner), requestId: undefined }));
  }
}

function once(spec: LockSpec): LockSpec {
  return { ...spec, wait: "try" };
}

function nullIfTaken(error: unknown): null {
  if (hasKind(error, "held", "lock_delay")) return null;
  throw error;
}
