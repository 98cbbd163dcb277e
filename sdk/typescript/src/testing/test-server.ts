// The fixture: a test server and its clients, whose clocks move together.

import { Client } from "../client.js";
import type { Core } from "../core.js";
import type { HeldLock } from "../held-lock.js";
import type { ClientOptions } from "../options.js";
import { checkMs } from "../validate.js";
import { inTime, ServerProcess } from "./server-process.js";
import { TestClock } from "./test-clock.js";
import type { AnswerFilter, HoldOptions, Journal, Operation, TestContext, TestServerOptions } from "./types.js";

/**
 * A real kunci node in its own process, on loopback. Each method rejects with the server's reason when the server
 * refuses it, or after 30 s without an answer.
 */
export class TestServer implements AsyncDisposable {
  /** The server's address, as `host:port`. */
  readonly endpoint: string;
  readonly #process: ServerProcess;
  readonly #clock = new TestClock();
  readonly #cores: Core[] = [];
  #closing: Promise<void> | undefined;

  private constructor(process: ServerProcess) {
    this.#process = process;
    this.endpoint = process.greeting.endpoint;
  }

  /**
   * Starts a server, which the caller has to close.
   *
   * @throws When the program `kunci` isn't found, or doesn't start.
   */
  static async start(options: TestServerOptions = {}): Promise<TestServer> {
    return new TestServer(await ServerProcess.start(options));
  }

  /** Starts a server that is closed at the end of a test of node:test or vitest. */
  static async forTest(context: TestContext, options: TestServerOptions = {}): Promise<TestServer> {
    const server = await TestServer.start(options);
    if ("after" in context) context.after(() => server.close());
    else context.onTestFinished(() => server.close());
    return server;
  }

  /** The access token of a server that was started with `access`. */
  get accessToken(): string | undefined {
    return this.#process.greeting.accessToken;
  }

  /** Connects a client whose clock moves with the server's. It is closed with the server. */
  async client(options: Omit<ClientOptions, "endpoints" | "clock"> = {}): Promise<Client> {
    const accessToken = options.accessTokenFile === undefined ? this.accessToken : undefined;
    const client = await Client.connect({ accessToken, ...options, endpoints: this.endpoint, clock: this.#clock });
    this.#cores.push(Client.coreOf(client));
    return client;
  }

  /**
   * Moves the clients' clock, and then the server's, forward by `ms` milliseconds in one step. A lock whose deadline
   * falls within the step is lost before the server grants it to another client. When this resolves, renewals that
   * became due have been tried once, so a lock survives many short steps.
   */
  async advance(ms: number): Promise<void> {
    const advanceMs = checkMs("the advance", ms);
    // The server holds requests back meanwhile, so that no renewal falls between the two moves.
    await this.#process.control("clock", { prepare: true });
    this.#clock.leap(advanceMs);
    await Promise.all(this.#cores.map((core) => core.engine.wake()));
    await this.#process.control("clock", { advanceMs });
    await inTime("the renewals", Promise.all(this.#cores.map((core) => core.engine.renewed())));
  }

  /** Stops both clocks. Leases and waits end, and renewals become due, only by {@link advance}. */
  async freeze(): Promise<void> {
    // The clients' clock stops last and goes on first, so that their deadlines stay before the server's.
    await this.#process.control("clock", { frozen: true });
    this.#clock.freeze();
  }

  /** Lets both clocks run on. */
  async unfreeze(): Promise<void> {
    this.#clock.unfreeze();
    await this.#process.control("clock", { frozen: false });
  }

  /** Ends the lease of a lock, or the oldest of a resource. Given a lock, it resolves once the holder knows. */
  async lose(target: HeldLock | string, how: "expired" | "forced" | "abandoned" = "expired"): Promise<void> {
    if (typeof target === "string") {
      await this.#process.control("lose", { resource: target, how });
    } else if (target.state !== "lost") {
      await this.#process.control("lose", { resource: target.resource, how, fencingToken: target.grantToken });
      await inTime(`the holder of ${target.resource} to hear of its loss`, target.lost());
    }
  }

  /** Applies the next requests of an operation, and drops their answers. */
  async dropAnswers(op: Operation, filter: AnswerFilter = {}): Promise<void> {
    await this.#process.control("answers", { ...filter, op, do: "drop" });
  }

  /** Applies the next requests of an operation, and answers after `ms` milliseconds of real time. */
  async delayAnswers(op: Operation, ms: number, filter: AnswerFilter = {}): Promise<void> {
    await this.#process.control("answers", { ...filter, op, do: "delay", ms });
  }

  /** Refuses the next requests of an operation with a code, such as `no_leader` or `forbidden`. */
  async refuseAnswers(op: Operation, code: string, filter: AnswerFilter = {}): Promise<void> {
    await this.#process.control("answers", { ...filter, op, do: "refuse", code });
  }

  /** Breaks every open connection once. New connections work. */
  async cutLinks(): Promise<void> {
    await this.#process.control("links", { do: "cut" });
  }

  /** Holds back the bytes of all connections until {@link restoreLinks}, as a partition does. */
  async silenceLinks(): Promise<void> {
    await this.#process.control("links", { do: "silent" });
  }

  /** Ends {@link silenceLinks}. */
  async restoreLinks(): Promise<void> {
    await this.#process.control("links", { do: "back" });
  }

  /** Lets somebody else hold a free resource, and returns that lease's fencing token. */
  async hold(resource: string, options: HoldOptions = {}): Promise<number> {
    const { fencingToken } = await this.#process.control<{ fencingToken: number }>("hold", { ...options, resource });
    return fencingToken;
  }

  /** Releases the lease of {@link hold}. */
  async release(resource: string): Promise<void> {
    await this.#process.control("hold", { release: resource });
  }

  /** Makes the server act as during a leader election, for `ms` milliseconds of real time. */
  async noLeader(ms: number): Promise<void> {
    await this.#process.control("leader", { do: "none", ms });
  }

  /** Ends {@link noLeader} early. */
  async restoreLeader(): Promise<void> {
    await this.#process.control("leader", { do: "back" });
  }

  /** Ends all leases, waits and faults, empties the journal, and lets the clocks run. Fencing tokens keep growing. */
  async reset(): Promise<void> {
    this.#clock.unfreeze();
    await this.#process.control("reset", {});
  }

  /** Returns the requests about locks, with their answers. */
  journal(): Promise<Journal> {
    return this.#process.control("journal");
  }

  /** Closes the clients and ends the server. Locks that are still held are lost with `client_gone`. */
  close(): Promise<void> {
    this.#closing ??= Promise.allSettled(this.#cores.map((core) => core.destroy())).then(() => this.#process.stop());
    return this.#closing;
  }

  /** Calls {@link close} at the end of `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
