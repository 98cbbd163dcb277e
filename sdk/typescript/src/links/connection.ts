// Runs one connection: it matches each answer to its call by the tag, and detects a node that has stopped answering.

import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { IdMap } from "../id-map.js";
import { RENEWALS_UNDER_WAY_MAX } from "../lease/renewer.js";
import { steadyNow, TimeLimit } from "../timers.js";
import {
  type Announcement,
  type Answer,
  type LeaseEnded,
  type Outcome,
  parseAnswer,
  type Welcome,
} from "../wire/answer.js";
import { BadAnswer, Lines } from "../wire/lines.js";
import { detailOf } from "../wire/refusal.js";
import { formatRequest, VERSION } from "../wire/request.js";
import type { AccessToken } from "./access-token.js";
import type { Call } from "./call.js";
import { explain } from "./tls.js";

/** How long TLS and the welcome may take: a server that only accepts doesn't count as one. */
const WELCOME_WITHIN_MS = 2_500;
/** While an answer is missing, a ping is sent after this much silence. */
const PING_AFTER_MS = 1_000;
const PING_IDLE_AFTER_MS = 15_000;
/** How long the answer to a ping may take, unless the welcome took more than half as long. */
const PONG_WITHIN_MS = 1_500;
/** The same after a caller has waited in vain. */
const PONG_DOUBTED_WITHIN_MS = 100;
/** How long a retired connection waits for late answers. */
const LATE_ANSWER_WITHIN_MS = 60_000;
/** A node stops reading at 4,096 unanswered requests, and has to read a ping. */
const UNANSWERED_MAX = 4_095;
/** Acquires may wait for hours, so they leave room for the renewals and releases that they wait for. */
const UNANSWERED_FOR_WAITS_MAX = UNANSWERED_MAX - RENEWALS_UNDER_WAY_MAX;
/** The most characters in one write. The next write waits until the socket has taken them. */
const WRITE_LENGTH_MAX = 64 * 1024;
/** The tag of hellos and pings. */
const OWN_TAG = 0;

const SILENT = "the server accepts and doesn't answer";

export interface ConnectionEvents {
  /** The hello is answered. A client that the node doesn't know gets no welcome, and each request is refused. */
  opened(welcome: Welcome | undefined): void;
  /** More calls may fit now. */
  drained(): void;
  /** A ping wasn't answered. The connection goes on, because the network may only be slow. */
  silent(): void;
  leaseEnded(ended: LeaseEnded): void;
  /** The node has named the addresses of its cluster's members, and perhaps the leader. */
  members(addresses: readonly string[], announcement: Announcement | undefined): void;
  closed(why: string): void;
}

export class Connection {
  readonly #socket: Socket;
  readonly #events: ConnectionEvents;
  readonly #accessToken: AccessToken;
  readonly #shownToken: string | undefined;
  readonly #lines = new Lines();
  readonly #unanswered = new IdMap<Call>();
  #phase: "opening" | "open" | "retired" | "closed" = "opening";
  #lastTag = OWN_TAG;
  #limit: TimeLimit | undefined;
  #heardAt = steadyNow();
  #busySince = 0;
  /** Twice the time that the welcome took, so that a slow network isn't taken for silence. */
  #answersWithinMs = 0;
  /** While a ping is unanswered: when the server counts as silent, or `Infinity` once that was reported. */
  #pongBy: number | undefined;
  #isDoubted = false;

  constructor(socket: Socket, accessToken: AccessToken, events: ConnectionEvents) {
    this.#socket = socket;
    this.#events = events;
    this.#accessToken = accessToken;
    this.#shownToken = accessToken.current;
    this.#setLimit(WELCOME_WITHIN_MS, () => this.close(`connected, and no welcome within ${WELCOME_WITHIN_MS} ms`));
    socket.on("data", (bytes: Buffer) => this.#read(bytes));
    socket.on("drain", () => events.drained());
    socket.on("error", (error) => this.close(explain(error)));
    for (const event of ["end", "close"]) socket.on(event, () => this.close("closed by the server"));
    const hello = () => {
      this.#heardAt = steadyNow();
      socket.write(formatRequest({ op: "H", accessToken: this.#shownToken }, OWN_TAG));
    };
    // The access token goes only to a node whose certificate was verified.
    if (socket instanceof TLSSocket) socket.once("secureConnect", hello);
    else hello();
  }

  /** Whether somebody has waited in vain, and the server has said nothing since. */
  get isDoubted(): boolean {
    return this.#isDoubted;
  }

  /** Whether the client has a newer access token than this connection has shown. */
  get hasOldToken(): boolean {
    return this.#shownToken !== this.#accessToken.current;
  }

  /** Takes as many calls out of the queues as there is room for, and sends them in one write. */
  send(...queues: Set<Call>[]): void {
    if (this.#socket.writableNeedDrain) return;
    if (this.#unanswered.size === 0) this.#busySince = steadyNow();
    let text = "";
    for (const queue of queues) {
      for (const call of queue) {
        const max = call.mayWait ? UNANSWERED_FOR_WAITS_MAX : UNANSWERED_MAX;
        if (this.#unanswered.size >= max || text.length >= WRITE_LENGTH_MAX) break;
        const tag = ++this.#lastTag;
        queue.delete(call);
        this.#unanswered.set(tag, call);
        call.remove = () => this.#remove(tag);
        text += formatRequest(call.request, tag);
      }
    }
    if (text === "") return;
    if (this.#socket.write(text)) this.#events.drained();
    this.#watch();
  }

  /** A caller has waited in vain since `sentAt`. If the server said nothing meanwhile, it is asked at once. */
  doubt(sentAt: number): void {
    if (this.#isDoubted || this.#heardAt > sentAt || steadyNow() - sentAt < this.#answersWithinMs) return;
    this.#isDoubted = true;
    this.#ping(PONG_DOUBTED_WITHIN_MS);
  }

  /** The node has missed a new term, and is doubted until it says anything. */
  fallBehind(): void {
    if (this.#isDoubted) return;
    this.#isDoubted = true;
    this.#ping(PONG_WITHIN_MS);
  }

  /** Sends the callers to the new leader. Their answers may still come here. */
  overtake(why: string): void {
    for (const call of this.#unanswered.values()) {
      call.isOvertaken = true;
      call.late(why);
    }
  }

  /** Only passes late answers on from now, so that a slow network doesn't cost a lock that was renewed. */
  retire(): void {
    this.#phase = "retired";
    this.#setLimit(LATE_ANSWER_WITHIN_MS, () => this.close(SILENT));
    for (const call of this.#unanswered.values()) call.late(SILENT);
    if (this.#unanswered.size === 0) this.close(SILENT);
  }

  close(why: string): void {
    if (this.#phase === "closed") return;
    this.#phase = "closed";
    this.#limit?.clear();
    this.#socket.destroy();
    this.#events.closed(why);
    for (const call of this.#unanswered.values()) call.finish({ type: "no_answer", why });
  }

  #remove(tag: number): void {
    this.#unanswered.delete(tag);
    if (this.#phase === "open") this.#events.drained();
    else if (this.#unanswered.size === 0) this.close(SILENT);
  }

  #read(bytes: Buffer): void {
    try {
      const lines = this.#lines.take(bytes);
      for (const line of lines) {
        const answer = parseAnswer(line);
        if (!answer || this.#phase === "closed") continue;
        if (this.#phase === "opening") this.#greeted(answer.outcome);
        else this.#answered(answer);
      }
      // Only whole lines count, so that a byte now and then doesn't keep a useless connection.
      if (lines.length > 0) this.#heard();
    } catch (error) {
      if (!(error instanceof BadAnswer)) throw error;
      this.close(error.message);
    }
  }

  #greeted(outcome: Outcome): void {
    const isStranger = outcome.type === "refused" && outcome.code === "unauthenticated";
    if (this.#wantsNewerToken(outcome)) {
      this.close("its access token was replaced");
    } else if (outcome.type === "welcome" && outcome.version < VERSION) {
      this.close(`the node speaks version ${outcome.version} of the protocol: upgrade it`);
    } else if (outcome.type === "welcome" || isStranger) {
      this.#phase = "open";
      this.#answersWithinMs = 2 * Math.min(steadyNow() - this.#heardAt, WELCOME_WITHIN_MS);
      this.#limit?.clear();
      this.#limit = undefined;
      this.#events.opened(outcome.type === "welcome" ? outcome : undefined);
    } else {
      this.close(outcome.type === "refused" ? detailOf(outcome) : "the first answer isn't a welcome");
    }
  }

  #answered({ op, resource, outcome, tag }: Answer): void {
    if (this.#wantsNewerToken(outcome)) {
      this.close("its access token was replaced");
    } else if (tag !== undefined) {
      const call = this.#unanswered.get(tag);
      if (!call) return;
      // A refusal of a line that the node couldn't read names no operation.
      const fits =
        op === "?" ? outcome.type === "refused" : op === call.request.op && resource === call.request.resource;
      if (!fits) throw new BadAnswer("it has the tag of another request");
      call.finish({
        type: "answered",
        outcome: outcome.type === "refused" ? this.#accessToken.explained(outcome) : outcome,
      });
    } else if (outcome.type === "ended") {
      this.#events.leaseEnded(outcome);
    } else if (outcome.type === "members") {
      // The requests that an announcement moves must find this connection up.
      this.#heard();
      this.#events.members(outcome.addresses, outcome.announcement);
    } else if (outcome.type === "refused") {
      // A refusal without a tag is about the whole connection.
      this.close(detailOf(outcome));
    }
  }

  #wantsNewerToken(outcome: Outcome): boolean {
    if (outcome.type !== "refused" || outcome.code !== "unauthenticated") return false;
    return this.#accessToken.hasReplaced(this.#shownToken);
  }

  #heard(): void {
    this.#heardAt = steadyNow();
    this.#pongBy = undefined;
    this.#isDoubted = false;
    this.#watch();
  }

  /** When the silence has lasted too long. */
  get #silentAt(): number {
    if (this.#pongBy !== undefined) return this.#pongBy;
    if (this.#unanswered.size === 0) return this.#heardAt + PING_IDLE_AFTER_MS;
    return Math.max(this.#heardAt, this.#busySince) + PING_AFTER_MS;
  }

  /** A limit that ends too early is set again then, because setting it for each answer would cost more. */
  #watch(): void {
    const silentAt = this.#silentAt;
    if (this.#phase !== "open" || silentAt + 1 >= (this.#limit?.endsAt ?? Infinity)) return;
    this.#setLimit(silentAt - steadyNow(), () => {
      this.#limit = undefined;
      if (steadyNow() < this.#silentAt) this.#watch();
      else if (this.#pongBy === undefined) this.#ping(PONG_WITHIN_MS);
      else this.#fellSilent();
    });
  }

  #ping(withinMs: number): void {
    if (this.#pongBy === undefined && !this.#socket.writableNeedDrain) {
      this.#socket.write(formatRequest({ op: "P" }, OWN_TAG));
    }
    this.#pongBy = Math.min(this.#pongBy ?? Infinity, steadyNow() + Math.max(withinMs, this.#answersWithinMs));
    this.#watch();
  }

  #fellSilent(): void {
    this.#pongBy = Infinity;
    this.#isDoubted = true;
    for (const call of this.#unanswered.values()) call.late(SILENT);
    this.#events.silent();
  }

  #setLimit(ms: number, onOver: () => void): void {
    this.#limit?.clear();
    this.#limit = new TimeLimit(ms, onOver);
  }
}
