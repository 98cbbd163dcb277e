// Keeps one address connected: when to connect again, and the calls that wait meanwhile.

import type { Socket } from "node:net";
import { Cancellation } from "../cancellation.js";
import { messageOf } from "../errors.js";
import { soon, steadyNow, Timer } from "../timers.js";
import type { Announcement, LeaseEnded, Welcome } from "../wire/answer.js";
import { BEST_EFFORT } from "../wire/refusal.js";
import type { AccessToken } from "./access-token.js";
import { AnswerLimit } from "./answer-limit.js";
import type { Call } from "./call.js";
import type { ClusterView } from "./cluster-view.js";
import { Connection, type ConnectionEvents } from "./connection.js";
import { dial } from "./dial.js";
import { type Address, parseAddress } from "./endpoints.js";
import type { Tls } from "./tls.js";

/** A broken connection is tried again this often. */
const RETRY_EVERY_MS = 3_000;
/** A call causes a new try at once, but not more often than this. */
const RETRY_AT_ONCE_EVERY_MS = 100;

export type Health = "up" | "connecting" | "down";

/** What all links to one cluster share. */
export interface LinkContext {
  readonly tls: Tls | undefined;
  readonly accessToken: AccessToken;
  readonly allowsBestEffort: boolean;
  readonly cluster: ClusterView;
  /** Returns whether the node is of another cell of the federation, whose own links then get the address. */
  takeIfOtherCell(address: Address, welcome: Welcome): boolean;
  /** Returns whether only a call should connect to the address for now, because another cluster has taken over. */
  skipsRetry(address: Address): boolean;
  /** Connects the given addresses whose outcome is unknown, because they may rest for longer than a welcome waits. */
  connectUnknown(): void;
  /** A link has a new connection. */
  connected(): void;
  /** A link has come up or gone down. */
  changed(): void;
  leaseEnded(ended: LeaseEnded): void;
  /** A node of the client's cluster has named the addresses of the members. */
  members(addresses: readonly string[]): void;
  /** Such a node has named the leader. */
  announced(announcement: Announcement): void;
}

export class Link {
  readonly address: Address;
  /** The reason for the last failure. */
  why = "";
  /** Whether the address is from a list of members. Such an address may be out of the client's reach. */
  isLearned = false;
  /** Whether the address last led to another cell. It is tried again only when this one is out of reach. */
  isOfOtherCell = false;
  readonly #context: LinkContext;
  /** Acquires have their own queues, so that none of them delays a renewal, and none that waits delays a try. */
  #waits = new Set<Call>();
  #tries = new Set<Call>();
  #others = new Set<Call>();
  /** The current connection, the one that is being opened, and the retired ones. */
  readonly #connections = new Set<Connection>();
  #current: Connection | undefined;
  /**
   * The connection that broke, until the next try to connect has ended. Calls wait for that try, because a working
   * node also closes a connection, when its access token is removed.
   */
  #broken: Connection | undefined;
  /** The welcome of the current connection. A client that the node doesn't know has none. */
  #welcome: Welcome | undefined;
  /** The last announcement on the current connection. */
  #announcement: Announcement | undefined;
  /** A try to connect: first its pause and its dial, then the connection that waits for its welcome. */
  #opening: Cancellation | Connection | undefined;
  /** Whether the node has answered the hello of that try. */
  #isGreeted = false;
  /** Ends the wait of that try for the other given addresses. */
  #cancelComparison: (() => void) | undefined;
  /** The newest list of members that has come during that wait. */
  #earlyMembers: Parameters<ConnectionEvents["members"]> | undefined;
  #notBefore = 0;
  #retry: Timer | undefined;
  /** The limits of this turn's calls, by their lengths. They start with the flush. */
  #newLimits = new Map<number, AnswerLimit>();
  #isFlushPlanned = false;

  constructor(address: Address, context: LinkContext) {
    this.address = address;
    this.#context = context;
    void this.#open();
  }

  get health(): Health {
    if (this.#current) return this.#current.isDoubted ? "down" : "up";
    return this.#opening ? "connecting" : "down";
  }

  /** Whether it is up, or only has to connect again with a new access token. */
  get isInReach(): boolean {
    return this.#broken?.hasOldToken ?? this.health === "up";
  }

  get isConnected(): boolean {
    return this.#current !== undefined;
  }

  get term(): number {
    return this.#announcement?.term ?? 0;
  }

  /** The address by which the cluster names the node. Only a leader says if it is another. */
  get node(): string {
    return this.#announcement?.isHere ? this.#announcement.leader : this.address.text;
  }

  fallBehind(): void {
    this.#current?.fallBehind();
  }

  /** Sends the callers that wait here to the new leader. */
  overtake(): void {
    const why = `no answer from ${this.address.text} before a new leader was announced`;
    this.#current?.overtake(why);
    for (const call of this.#queued) {
      call.isOvertaken = true;
      call.finish({ type: "not_sent", why });
    }
  }

  /** Tries to connect as a call would, without one that has to wait for it. */
  connectSoon(): void {
    if (!this.#current && steadyNow() >= this.#notBefore) void this.#open();
  }

  /** Tries to connect, after a short pause if it has just tried. */
  connect(): void {
    if (!this.#current) void this.#open();
  }

  /** Sends a call, which is late after `withinMs`. The caller hears nothing before this has returned. */
  send(call: Call, withinMs: number): void {
    const acquires = call.mayWait ? this.#waits : this.#tries;
    // A begin is the first step of an acquire.
    const queue = call.request.op === "A" || call.request.op === "B" ? acquires : this.#others;
    queue.add(call);
    call.remove = () => queue.delete(call);
    if (withinMs < Infinity) {
      let limit = this.#newLimits.get(withinMs);
      if (!limit) {
        limit = new AnswerLimit();
        this.#newLimits.set(withinMs, limit);
      }
      limit.add(call);
    }
    this.#planFlush();
  }

  close(): void {
    this.why = `the client has closed its connection to ${this.address.text}`;
    this.#notBefore = Infinity;
    this.#retry?.clear();
    this.#cancelComparison?.();
    if (this.#opening instanceof Cancellation) this.#opening.cancel(new Error(this.why));
    this.#opening = this.#broken = undefined;
    this.#dropCurrent();
    for (const connection of this.#connections) connection.close(this.why);
    this.#planFlush();
  }

  /** One read wakes many callers. Their promises run in turns, so requests of the same turn share one write. */
  #planFlush(): void {
    if (this.#isFlushPlanned || !this.#hasCalls) return;
    this.#isFlushPlanned = true;
    soon(() => {
      this.#isFlushPlanned = false;
      this.#startLimits();
      if (this.#hasCalls) this.#flush();
    });
  }

  #startLimits(): void {
    for (const [withinMs, limit] of this.#newLimits) {
      limit.start(withinMs, (call, sentAt) => {
        this.#current?.doubt(sentAt);
        call.late(`no answer from ${this.address.text} within ${Math.round(withinMs)} ms`);
      });
    }
    this.#newLimits = new Map();
  }

  get #hasCalls(): boolean {
    return this.#waits.size + this.#tries.size + this.#others.size > 0;
  }

  #flush(): void {
    if (this.#current && this.#welcome?.isBestEffort && !this.#context.allowsBestEffort) {
      for (const call of [...this.#tries, ...this.#waits]) call.finish({ type: "answered", outcome: BEST_EFFORT });
    }
    if (this.#current) this.#current.send(this.#others, this.#tries, this.#waits);
    else if (this.#opening || this.#broken || steadyNow() >= this.#notBefore) void this.#open();
    else this.#failCalls();
    // Old sets would burden the garbage collector: see `IdMap`.
    if (!this.#hasCalls) [this.#waits, this.#tries, this.#others] = [new Set(), new Set(), new Set()];
  }

  get #queued(): Call[] {
    return [...this.#others, ...this.#tries, ...this.#waits];
  }

  #failCalls(): void {
    for (const call of this.#queued) call.finish({ type: "not_sent", why: this.why });
  }

  async #open(): Promise<void> {
    if (this.#opening) return;
    this.#retry?.clear();
    const pauseMs = Math.max(this.#notBefore - steadyNow(), 0);
    this.#notBefore = steadyNow() + pauseMs + RETRY_AT_ONCE_EVERY_MS;
    const dialing = new Cancellation();
    this.#opening = dialing;
    this.#isGreeted = false;
    this.#earlyMembers = undefined;
    let socket: Socket | undefined;
    try {
      if (pauseMs > 0) await dialing.sleep(pauseMs);
      socket = await dial(this.address, dialing);
      dialing.throwIfCancelled();
      this.#opening = this.#greet(this.#context.tls?.secure(socket, this.address.host) ?? socket);
    } catch (error) {
      socket?.destroy();
      if (this.#opening === dialing) this.#failedToOpen(messageOf(error));
    }
  }

  #greet(socket: Socket): Connection {
    const connection: Connection = new Connection(socket, this.#context.accessToken, {
      opened: (welcome) => this.#greeted(connection, welcome),
      drained: () => this.#planFlush(),
      silent: () => void this.#open(),
      leaseEnded: (ended) => this.#context.leaseEnded(ended),
      members: (...members) => {
        if (connection === this.#current) this.#listed(...members);
        else if (connection === this.#opening) this.#earlyMembers = members;
      },
      closed: (why) => this.#closed(connection, why),
    });
    this.#connections.add(connection);
    return connection;
  }

  #listed(addresses: readonly string[], announcement: Announcement | undefined): void {
    if (!this.#welcome) return;
    this.#context.members(addresses);
    if (!announcement || !parseAddress(announcement.leader)) return;
    this.#announcement = announcement;
    this.#context.announced(announcement);
  }

  #greeted(connection: Connection, welcome: Welcome | undefined): void {
    const { cluster } = this.#context;
    this.#isGreeted = true;
    cluster.given.note(this.address, welcome ?? "failed");
    if (!welcome || !cluster.wouldTake(this, welcome)) {
      this.#opened(connection, welcome);
      return;
    }
    this.#context.connectUnknown();
    this.#cancelComparison = cluster.given.compare(this.address, welcome, (objection) => {
      if (objection) connection.close(objection);
      else this.#opened(connection, welcome);
    });
  }

  #opened(connection: Connection, welcome: Welcome | undefined): void {
    this.isOfOtherCell = welcome !== undefined && this.#context.takeIfOtherCell(this.address, welcome);
    if (this.isOfOtherCell) {
      connection.close("it belongs to another cell");
      return;
    }
    const withoutWelcome = this.isLearned ? "the node doesn't know this client, and names no cluster" : undefined;
    const objection = welcome ? this.#context.cluster.admit(this, welcome) : withoutWelcome;
    if (objection) {
      connection.close(objection);
      return;
    }
    const replaced = this.#current;
    this.#current = connection;
    this.#welcome = welcome;
    this.#opening = this.#broken = this.#announcement = undefined;
    replaced?.retire();
    this.#context.connected();
    this.#planFlush();
    this.#context.changed();
    if (this.#earlyMembers) this.#listed(...this.#earlyMembers);
  }

  #closed(connection: Connection, why: string): void {
    this.#connections.delete(connection);
    if (connection === this.#opening) this.#cancelComparison?.();
    if (connection === this.#current) {
      this.#broken = this.#dropCurrent();
      this.#rest(`the connection to ${this.address.text} broke: ${why}`);
      if (this.isLearned && !this.isInReach) this.#failCalls();
      else this.#planFlush();
    } else if (connection === this.#opening && connection.hasOldToken) {
      // The calls that wait shouldn't fail for a token that the program has replaced in time.
      this.#opening = undefined;
      void this.#open();
    } else if (connection === this.#opening) {
      this.#failedToOpen(why);
    }
  }

  #failedToOpen(why: string): void {
    if (!this.#isGreeted) this.#context.cluster.given.note(this.address, "failed");
    this.#opening = this.#broken = undefined;
    // The connection that was to be replaced has been heard again.
    if (this.health === "up") return;
    this.#dropCurrent()?.retire();
    this.#notBefore = steadyNow() + RETRY_AT_ONCE_EVERY_MS;
    this.#rest(`can't connect to ${this.address.text}: ${why}`);
    this.#failCalls();
  }

  #dropCurrent(): Connection | undefined {
    const dropped = this.#current;
    this.#current = undefined;
    if (dropped) this.#context.cluster.left(this);
    this.#announcement = undefined;
    return dropped;
  }

  #rest(why: string): void {
    this.why = why;
    if (!this.#opening && !this.isOfOtherCell) this.#planRetry();
    this.#context.changed();
  }

  #planRetry(): void {
    this.#retry = new Timer(RETRY_EVERY_MS, () => {
      if (this.#context.skipsRetry(this.address)) this.#planRetry();
      else void this.#open();
    });
  }
}
