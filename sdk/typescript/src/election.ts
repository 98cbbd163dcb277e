// An election: the holder of one lock is the leader, and its waiters are the candidates.

import type { Core } from "./core.js";
import type { LockSpec } from "./engine/engine.js";
import { invalid, KunciError, messageOf, warn } from "./errors.js";
import { HeldLock } from "./held-lock.js";
import type { Holding } from "./holding.js";
import { type Abortable, signalOf } from "./options.js";
import { runScope } from "./scope.js";
import { steadyNow } from "./timers.js";
import { refuseGenerator } from "./unfinished.js";
import { PAUSE_MS } from "./wire/refusal.js";

/** A campaign reports its errors at most this often. */
const WARN_EVERY_MS = 60_000;

/** The candidate that leads. */
export interface Leader {
  /** The name under which the leader has campaigned. */
  readonly owner: string;
  /** Its fencing token, which is larger than that of every leader before it. */
  readonly token: number;
  /** Its {@link LeaseOptions.metadata}, such as its address, if it has any. */
  readonly metadata?: string;
}

/** An election among the clients that name the same resource. {@link Client.election} makes one. */
export class Election {
  readonly #core: Core;
  readonly #spec: LockSpec;

  /** @internal */
  constructor(core: Core, spec: LockSpec) {
    this.#core = core;
    this.#spec = spec;
  }

  /**
   * Waits without limit until this client leads, through every error that may be retried. Such errors are process
   * warnings, at most one a minute. Releasing the lock resigns.
   *
   * @throws {@link KunciError} whose `retry` is `never`, as for a closed client or a missing right.
   */
  async campaign(options: Abortable = {}): Promise<HeldLock> {
    return new HeldLock(await this.#campaign(signalOf(options)), "program");
  }

  /**
   * Returns who leads now, or `null`.
   *
   * @throws {@link KunciError} as {@link Client.status} does.
   */
  async leader(options: Abortable = {}): Promise<Leader | null> {
    const status = await this.#core.status(this.#spec.resource, signalOf(options));
    if (!status.held) return null;
    const { holder, token, metadata } = status;
    return { owner: holder, token, ...(metadata && { metadata }) };
  }

  /**
   * Campaigns, and runs `body` while this client leads. At a loss, `lock.signal` aborts.
   *
   * If the lock is lost or its last `lock.check()` has failed when `body` ends, the client resigns and campaigns again.
   * Any error of `body` is then a process warning.
   *
   * @example
   * ```ts
   * const shutdown = new AbortController();
   * process.once("SIGTERM", () => shutdown.abort());
   * await client.election("scheduler").run((lock) => schedule(lock.signal), { signal: shutdown.signal });
   * ```
   *
   * @returns After resigning: what `body` returned, or `undefined` if `signal` stopped the campaign or `body`.
   * @throws The error of a body that still had its lock, after resigning, or the error of {@link campaign}.
   */
  async run<T>(body: (lock: HeldLock) => T | PromiseLike<T>, options: Abortable = {}): Promise<T | undefined> {
    if (typeof body !== "function") throw invalid("the body isn't a function: expected run(body, options)");
    const signal = signalOf(options);
    refuseGenerator(body);
    const isStop = (error: unknown) => signal?.aborted && error === signal.reason;
    while (!signal?.aborted) {
      try {
        const { result, lost, hasFailedCheck } = await runScope(await this.#campaign(signal), signal, body);
        if (result?.status === "fulfilled" && !lost && !hasFailedCheck) return result.value;
        if (result?.status !== "rejected" || isStop(result.reason)) continue;
        if (!lost && !hasFailedCheck) throw result.reason;
        const what = `the leader of ${this.#spec.resource} has lost its lock, and campaigns again`;
        warn(`${what}; its body failed: ${messageOf(result.reason)}`);
      } catch (error) {
        if (!isStop(error)) throw error;
      }
    }
    return undefined;
  }

  #campaign(signal: AbortSignal | undefined): Promise<Holding> {
    return this.#core.acquire(this.#spec, signal, async (cancellation) => {
      for (let warnedAt = -Infinity; ; ) {
        try {
          return await this.#core.engine.acquire(this.#spec, cancellation);
        } catch (error) {
          cancellation.throwIfCancelled();
          if (!(error instanceof KunciError) || error.retry === "never") throw error;
          if (steadyNow() - warnedAt >= WARN_EVERY_MS) {
            warnedAt = steadyNow();
            warn(`the campaign for ${this.#spec.resource} goes on after an error: ${error.message}`);
          }
          await cancellation.sleep(Math.max(error.retryAfterMs ?? 0, PAUSE_MS));
        }
      }
    });
  }
}
