// The engine for `renewOn: "worker"`: it passes each call to a thread, which has the connections and renews.

import { clearTimeout } from "node:timers";
import { Worker } from "node:worker_threads";
import type { Cancellation } from "../cancellation.js";
import type { Clock } from "../clock.js";
import { closed, invalid, messageOf, warn } from "../errors.js";
import { type LeaseFacts, remainingAt } from "../lease/state.js";
import type { Nodes } from "../links/links.js";
import type { Status } from "../status.js";
import { Tasks } from "../tasks.js";
import { keepAlive, startTimer } from "../timers.js";
import type { Transferred } from "../transferred.js";
import type { GrantNames } from "../wire/answer.js";
import type { Recipient } from "../wire/request.js";
import type { Engine, KeptLease, LeaseNames, LockSpec } from "./engine.js";
import {
  type FromWorker,
  type Order,
  type SharedLease,
  type ToWorker,
  unpackError,
  type WorkerData,
} from "./messages.js";
import { SharedFacts } from "./shared-facts.js";

interface Reply {
  resolve(value: unknown): void;
  reject(error: Error): void;
}

const NOT_BUNDLED =
  'renewOn: "worker" starts a file of the package, which a bundle lacks: leave kunci-client out of the bundle, ' +
  "as with esbuild's --external:kunci-client";

function startWorker(workerData: WorkerData): Worker {
  // In a CommonJS bundle, a module doesn't know its own file.
  if (!import.meta.url) throw invalid(NOT_BUNDLED);
  // The program's own flags, such as loaders and `--input-type`, aren't meant for this thread.
  return new Worker(new URL("./worker-main.js", import.meta.url), { workerData, execArgv: [] });
}

export class WorkerEngine implements Engine {
  readonly #worker: Worker;
  readonly #replies = new Map<number, Reply>();
  readonly #leases = new Map<number, KeptLease>();
  readonly #deadlineTimers = new Map<number, NodeJS.Timeout>();
  readonly #clock: Clock;
  readonly #background = new Tasks();
  #lastId = 0;
  #whyGone: string | undefined;

  constructor(workerData: WorkerData, clock: Clock) {
    this.#clock = clock;
    this.#worker = startWorker(workerData);
    this.#worker.on("message", (message: FromWorker) => this.#heard(message));
    this.#worker.on("error", (error: NodeJS.ErrnoException) => {
      const advice = error.code?.endsWith("MODULE_NOT_FOUND") ? `; ${NOT_BUNDLED}` : "";
      this.#gone(`the client's worker thread has failed (${messageOf(error)})${advice}`);
    });
    this.#worker.on("exit", () => this.#gone("the client's worker thread has ended"));
    this.#worker.unref();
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
      // The process has to live until the thread has taken the request back.
      void this.#background.add(this.#order({ type: "settled" }));
      throw error;
    }
  }

  async adopt(spec: LockSpec, grant: GrantNames, cancellation: Cancellation): Promise<KeptLease> {
    return this.#keep(await this.#orderUntil({ type: "adopt", spec, grant }, cancellation));
  }

  status(resource: string, cancellation: Cancellation): Promise<Status> {
    return this.#orderUntil({ type: "status", resource }, cancellation);
  }

  probeClose(resource: string, closeMs: number, cancellation: Cancellation): Promise<void> {
    return this.#orderUntil({ type: "probeClose", resource, closeMs }, cancellation);
  }

  release(names: LeaseNames, closeMs = 0): Promise<void> {
    this.#remove(names.key);
    return this.#background.add(this.#order({ type: "release", names, closeMs }));
  }

  transfer(names: LeaseNames, to: Recipient): Promise<Transferred> {
    this.#remove(names.key);
    return this.#background.add(this.#order({ type: "transfer", names, to }));
  }

  forget(key: number): void {
    this.#remove(key);
    this.#post({ type: "forget", key });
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
    await this.#worker.terminate();
  }

  #keep({ names, memory, sessionMemory }: SharedLease): KeptLease {
    const shared = new SharedFacts(memory);
    const session = sessionMemory && new SharedFacts(sessionMemory);
    const isGone = () => this.#whyGone !== undefined;
    const lease = {
      names,
      get queueLength(): number {
        return shared.queueLength;
      },
      get facts(): LeaseFacts {
        const facts = shared.read(session);
        return isGone() && !facts.lost ? { ...facts, lost: "client_gone" } : facts;
      },
    };
    this.#leases.set(names.key, lease);
    this.#watchDeadline(lease);
    return lease;
  }

  /** A thread that is stuck in a system call reports neither a deadline nor its own exit. */
  #watchDeadline(lease: KeptLease): void {
    const remainingMs = () => remainingAt(lease.facts, this.#clock.now());
    const timer = startTimer(remainingMs(), () =>
      remainingMs() > 0 ? this.#watchDeadline(lease) : lease.onChange?.(),
    );
    this.#deadlineTimers.set(lease.names.key, timer);
  }

  #remove(key: number): void {
    clearTimeout(this.#deadlineTimers.get(key));
    this.#deadlineTimers.delete(key);
    this.#leases.delete(key);
  }

  #order<T>(order: Order, id = ++this.#lastId): Promise<T> {
    if (this.#whyGone !== undefined) return Promise.reject(closed("not_applied", this.#whyGone));
    this.#post({ type: "order", id, order });
    return keepAlive(new Promise<T>((resolve, reject) => this.#replies.set(id, { resolve, reject })));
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

  #heard(message: FromWorker): void {
    if (message.type === "changed") {
      this.#post({ type: "seen" });
      this.#changed(message.keys);
    } else if (message.type === "warning") {
      warn(message.text);
    } else {
      const reply = this.#replies.get(message.id);
      this.#replies.delete(message.id);
      if (message.type === "resolved") reply?.resolve(message.value);
      else reply?.reject(unpackError(message.error));
    }
  }

  #changed(keys: Iterable<number>): void {
    for (const key of keys) this.#leases.get(key)?.onChange?.();
  }

  #gone(why: string): void {
    this.#whyGone ??= why;
    for (const reply of this.#replies.values()) reply.reject(closed("unknown", this.#whyGone));
    this.#replies.clear();
    this.#changed(this.#leases.keys());
  }

  #post(message: ToWorker): void {
    this.#worker.postMessage(message);
  }
}
