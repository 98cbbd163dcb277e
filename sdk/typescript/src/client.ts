// Defines the public client, and chooses whether it runs on the event loop or on a worker thread.

import { systemClock } from "./clock.js";
import { Core } from "./core.js";
import { Election } from "./election.js";
import type { Engine, LockSpec } from "./engine/engine.js";
import { LoopEngine } from "./engine/loop-engine.js";
import { WorkerEngine } from "./engine/worker-engine.js";
import { invalid } from "./errors.js";
import { HeldLock } from "./held-lock.js";
import type { Holding } from "./holding.js";
import { HttpApi } from "./http/api.js";
import { list } from "./http/list.js";
import {
  type Abortable,
  type AcquireOptions,
  afterOf,
  type ClientOptions,
  hooksOf,
  type LeaseOptions,
  type ModeOptions,
  settingsOf,
  signalOf,
  specOf,
  specOfAll,
  specOfAny,
  type TryOptions,
  type WatchOptions,
} from "./options.js";
import { runUnder } from "./scope.js";
import type { Listing, Status } from "./status.js";
import { keepAlive } from "./timers.js";
import { grantOf, type Transferred } from "./transferred.js";
import { refuseGenerator } from "./unfinished.js";
import { checkPrefix, checkResource, POOL_MAX } from "./validate.js";
import { Watch } from "./watch.js";

/**
 * A client of one cluster, or of a federation of them. A program needs one, however many locks it holds.
 *
 * A resource name has 1 to 256 bytes of UTF-8 in NFC, without control characters or white space at its ends.
 * The client keeps the process alive only while one of its calls is under way. A lock that is held at exit expires,
 * except that of a {@link lockedJob} which exits with 0.
 */
export class Client implements AsyncDisposable {
  readonly #core: Core;
  readonly #api: HttpApi;

  private constructor(core: Core, api: HttpApi) {
    this.#core = core;
    this.#api = api;
  }

  /**
   * Connects, and resolves once most addresses have answered for one cluster. With fewer, it waits up to 500 ms for the
   * others.
   *
   * @throws {@link KunciError} of the kind `invalid` for an option or when no thread can start, or `unreachable` when no
   * address answers, or the addresses lead to unrelated clusters of which none has most of them.
   */
  static async connect(options: ClientOptions & Abortable = {}): Promise<Client> {
    const settings = settingsOf(options);
    const hooks = hooksOf(options);
    options.signal?.throwIfAborted();
    const clock = options.clock ?? systemClock;
    const api = new HttpApi(settings, () => engine.nodes());
    const engine: Engine =
      options.renewOn === "loop"
        ? new LoopEngine(settings, clock)
        : new WorkerEngine({ settings, testClock: options.clock?.memory }, clock);
    const core = new Core(engine, clock, settings.owner, hooks);
    try {
      await core.call(options.signal, (cancellation) =>
        cancellation.wait((resolve, reject) => void engine.connected().then(resolve, reject)),
      );
    } catch (error) {
      await engine.stop();
      throw error;
    }
    return new Client(core, api);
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
   * @throws {@link KunciError} when the wait is over, no server is available, or an option is invalid. After an error,
   * the client releases any grant in the background, unless you chose the {@link TryOptions.requestId}.
   */
  async acquire(resource: string, options: AcquireOptions = {}): Promise<HeldLock> {
    return new HeldLock(await this.#acquire(specOf(resource, options, this.owner), options), "program");
  }

  /**
   * Takes the lock if it can be granted without a wait, and returns `null` otherwise.
   *
   * @throws {@link KunciError} as {@link acquire} does.
   */
  async tryAcquire(resource: string, options: TryOptions = {}): Promise<HeldLock | null> {
    return this.#try(specOf(resource, options, this.owner), options);
  }

  /**
   * Acquires the lock, runs `body`, releases the lock, and returns what `body` returned.
   *
   * `lock.signal` tells `body` to stop when the lock is lost or the option `signal` aborts. The lock is renewed
   * until `body` has ended. A failed release is a process warning, and doesn't change the result.
   *
   * `body` has to await all its work. The loser of a `Promise.race` and the rest of a rejected `Promise.all` go on
   * without the lock, so end such a body with `Promise.allSettled`. A generator function is refused as `invalid`.
   *
   * @throws The error of {@link acquire}; then `body` didn't run.
   * @throws The body's own error, also when the lock was lost.
   * @throws {@link LockLostError} when the lock was lost, and `body` returned or was stopped by `lock.signal`.
   */
  async with<T>(resource: string, options: AcquireOptions, body: (lock: HeldLock) => T | PromiseLike<T>): Promise<T> {
    if (typeof body !== "function") throw invalid("the body isn't a function: expected with(resource, options, body)");
    refuseGenerator(body);
    return runUnder(await this.#acquire(specOf(resource, options, this.owner), options), options.signal, body);
  }

  /**
   * Waits for one exclusive lock on 1 to 16 different resources, which are granted at once.
   *
   * The request has the same position relative to other requests in all their queues, so two such requests never wait
   * for each other. It blocks the queues where it is first, so it can deadlock with a program that holds one lock and
   * then waits for another. Such a program must ask for all its locks at once too.
   *
   * @throws {@link KunciError} as {@link acquire} does. The names must fit a request of 4,096 bytes. In a
   * federation they must be in one cell, or the code is `other_cluster`.
   */
  async acquireAll(
    resources: Iterable<string>,
    options: Omit<AcquireOptions, keyof ModeOptions> = {},
  ): Promise<HeldLock> {
    return new HeldLock(await this.#acquire(specOfAll(resources, options, this.owner), options), "program");
  }

  /**
   * Takes the lock of {@link acquireAll} if each resource is free, and returns `null` otherwise.
   *
   * @throws {@link KunciError} as {@link acquireAll} does.
   */
  async tryAcquireAll(
    resources: Iterable<string>,
    options: Omit<TryOptions, keyof ModeOptions> = {},
  ): Promise<HeldLock | null> {
    return this.#try(specOfAll(resources, options, this.owner), options);
  }

  /**
   * Waits for any `count` of 1 to 256 different resources, which are a pool. The lock's `resources` say which it has got.
   * Requests are served in order of arrival, and a closed member is passed over.
   *
   * @throws {@link KunciError} as {@link acquireAll} does. The names must fit a request of 64 KiB.
   */
  async acquireAny(
    resources: Iterable<string>,
    count = 1,
    options: Omit<AcquireOptions, keyof ModeOptions> = {},
  ): Promise<HeldLock> {
    return new HeldLock(await this.#acquire(specOfAny(resources, count, options, this.owner), options), "program");
  }

  /**
   * Takes the lock of {@link acquireAny} if enough members are free, and returns `null` otherwise.
   *
   * @throws {@link KunciError} as {@link acquireAny} does.
   */
  async tryAcquireAny(
    resources: Iterable<string>,
    count = 1,
    options: Omit<TryOptions, keyof ModeOptions> = {},
  ): Promise<HeldLock | null> {
    return this.#try(specOfAny(resources, count, options, this.owner), options);
  }

  /**
   * Renews a lease that {@link HeldLock.transfer} returned, and then returns its lock. Adopt it only once. An adoption
   * that fails releases nothing, and may be repeated.
   *
   * @throws {@link KunciError} of the kind `lease_ended` when the lease has ended, or of another when the value is
   * malformed, the server refuses, or all servers are unavailable.
   */
  async adopt(transferred: Transferred, options: Abortable = {}): Promise<HeldLock> {
    const signal = signalOf(options);
    const grant = grantOf(transferred);
    const spec = specOfAll(transferred.resources, { ttlMs: transferred.ttlMs }, this.owner, POOL_MAX);
    return new HeldLock(await this.#core.adopt(spec, grant, signal), "program");
  }

  /**
   * Returns the holder and the queue of a resource.
   *
   * @throws {@link KunciError} when the server refuses, or all are unavailable for 5 s.
   */
  async status(resource: string, options: Abortable = {}): Promise<Status> {
    return this.#core.status(checkResource(resource), signalOf(options));
  }

  /**
   * Returns all resources in use whose names begin with `prefix`. It calls the HTTP API at the client's addresses.
   *
   * @throws {@link KunciError} when the server refuses, or none is available.
   */
  async list(prefix = "", options: Abortable = {}): Promise<Listing> {
    const controller = this.#core.newController(signalOf(options));
    try {
      return await keepAlive(list(this.#api, checkPrefix(prefix), controller.signal));
    } finally {
      controller.abort();
    }
  }

  /**
   * Watches the resources whose names begin with `prefix`. Once this has resolved, the watch misses no event. Without
   * a prefix it also has the events of the whole cluster, such as `policy_changed`.
   *
   * @throws {@link KunciError} as {@link list} does. The code is `compacted` if the cluster no longer has the events
   * that follow `after`, and `other_history` if it hasn't reached that revision. It is `other_cluster` if the prefix
   * spans several cells, and `after` comes without a `cursor`.
   */
  async watch(prefix = "", options: WatchOptions = {}): Promise<Watch> {
    checkPrefix(prefix);
    const after = afterOf(options);
    return Watch.begin({ api: this.#api, prefix, controller: this.#core.newController(options.signal) }, after);
  }

  /**
   * Returns the election whose leader holds `resource`. Nothing is sent yet.
   *
   * @throws {@link KunciError} of the kind `invalid` for the name or an option.
   */
  election(resource: string, options: LeaseOptions = {}): Election {
    const spec = { ...specOf(resource, options, this.owner), wait: Infinity, requestId: undefined };
    if (spec.mode) throw invalid("an election has one leader: leave out shared and permits");
    return new Election(this.#core, spec);
  }

  /**
   * Refuses new calls, ends waiting calls and watches, and resolves when pending releases and cancellations are done,
   * which takes at most 10 s. Only the report of a job's success may take longer, until its lease ends. Held locks stay
   * held and renewed, because their work may continue. The connections close when the last of them ends.
   */
  close(): Promise<void> {
    return this.#core.close();
  }

  /** Calls {@link close} at the end of `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #acquire(spec: LockSpec, { signal }: Abortable): Promise<Holding> {
    return this.#core.acquire(spec, signal);
  }

  async #try(spec: LockSpec, options: Abortable): Promise<HeldLock | null> {
    const holding = await this.#core.tryAcquire(spec, options.signal);
    return holding && new HeldLock(holding, "program");
  }
}
