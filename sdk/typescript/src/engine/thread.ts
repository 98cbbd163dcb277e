// The worker thread that all clients share: its start, its messages, and its end.

import { Worker } from "node:worker_threads";
import { bootClock } from "../clock.js";
import { invalid, messageOf, warn } from "../errors.js";
import { Timer } from "../timers.js";
import type { Batch, FromWorker, ToClient, ToWorker, WorkerData } from "./messages.js";
import { Outbox } from "./outbox.js";
import { WORKER_SOURCE } from "./worker-source.js";

/** The thread outlives its last client by this time, so that a client for each job doesn't cost a thread for each. */
const LINGER_MS = 1_000;

const WITHOUT_THREAD =
  'where threads aren\'t available, connect with renewOn: "loop", and never block the event loop under a lock';

export interface ThreadListener {
  heard(message: ToClient): void;
  gone(why: string): void;
}

export class Thread {
  static #current: Thread | undefined;
  readonly outbox: Outbox<ToWorker>;
  readonly #worker = startWorker();
  readonly #listeners = new Map<number, ThreadListener>();
  #lastClient = 0;
  #hasAnswered = false;
  #linger: Timer | undefined;

  private constructor() {
    this.outbox = new Outbox(this.#worker);
    this.#worker.on("message", (batch: Batch<FromWorker>) => this.#heard(batch));
    this.#worker.on("error", (error) => {
      const advice = this.#hasAnswered ? "" : `; ${WITHOUT_THREAD}`;
      this.#end(`the client's worker thread has failed (${messageOf(error)})${advice}`);
    });
    this.#worker.on("exit", () => this.#end("the client's worker thread has ended"));
    this.#worker.unref();
  }

  /** Returns the thread that runs, or starts one. */
  static shared(): Thread {
    if (!Thread.#current || Thread.#current.#worker.threadId === -1) Thread.#current = new Thread();
    return Thread.#current;
  }

  /** Returns the number of the new client. */
  join(listener: ThreadListener): number {
    this.#linger?.clear();
    this.#listeners.set(++this.#lastClient, listener);
    return this.#lastClient;
  }

  /** Stops a client's engine. */
  leave(client: number): void {
    if (!this.#listeners.delete(client)) return;
    this.outbox.post(client, ["stop"]);
    if (this.#listeners.size > 0) return;
    this.#linger = new Timer(LINGER_MS, () => {
      this.#end("the client is closed");
      void this.#worker.terminate();
    });
  }

  #heard([, messages]: Batch<FromWorker>): void {
    this.#hasAnswered = true;
    for (const [client, message] of messages) {
      if (message[0] === "warning") warn(message[1]);
      else this.#listeners.get(client)?.heard(message);
    }
  }

  #end(why: string): void {
    if (Thread.#current === this) Thread.#current = undefined;
    for (const listener of this.#listeners.values()) listener.gone(why);
    this.#listeners.clear();
  }
}

function startWorker(): Worker {
  const workerData: WorkerData = { clockLead: bootClock.lead };
  try {
    // The program's flags, such as loaders and preloaded agents, aren't meant for this thread, and NODE_OPTIONS has them
    // too. The thread prints nothing, so its output isn't tied to the program's.
    return new Worker(WORKER_SOURCE, { eval: true, workerData, execArgv: [], env: {}, stdout: true, stderr: true });
  } catch (error) {
    const isDenied = (error as NodeJS.ErrnoException).code === "ERR_ACCESS_DENIED";
    const cure = isDenied ? "run Node with --allow-worker" : WITHOUT_THREAD;
    throw invalid(`the thread that renews locks can't start (${messageOf(error)}): ${cure}`);
  }
}
