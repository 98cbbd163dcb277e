// One HTTP request to one node, on a connection of its own. It uses no proxy, and follows no redirect.

import { type IncomingMessage, type OutgoingHttpHeaders, request } from "node:http";
import type { Socket } from "node:net";
import { Cancellation, onAbort } from "../cancellation.js";
import { dial } from "../links/dial.js";
import type { Address } from "../links/endpoints.js";
import type { Tls } from "../links/tls.js";
import { TimeLimit } from "../timers.js";

export const ANSWER_WITHIN_MS = 5_000;
/** This has room for a page of 1,000 locks whose metadata is all escapes. */
export const TEXT_LENGTH_MAX = 16_000_000;

export class Exchange {
  readonly address: Address;
  /** The id of the cluster that has answered. */
  cluster: string | undefined;
  readonly #cancellation = new Cancellation();
  readonly #stopListening: () => void;
  #socket: Socket | undefined;
  #body: AsyncIterator<string, undefined> | undefined;

  /** Whoever makes an exchange has to close it, or to abort `signal`. */
  constructor(address: Address, signal: AbortSignal) {
    this.address = address;
    this.#stopListening = onAbort(signal, (reason) => {
      this.#cancellation.cancel(reason);
      this.#socket?.destroy();
    });
  }

  /** Sends the request, and returns the status of the response. */
  async get(path: string, headers: OutgoingHttpHeaders, tls: Tls | undefined): Promise<number | undefined> {
    const plain = await dial(this.address, this.#cancellation);
    const socket = tls?.secure(plain, this.address.host, "http/1.1") ?? plain;
    this.#socket = socket;
    if (tls) {
      await this.#within(ANSWER_WITHIN_MS, (resolve, reject) =>
        socket.on("secureConnect", resolve).on("error", reject),
      );
    }
    const options = { path, headers: { ...headers, host: this.address.text }, createConnection: () => socket };
    const response = await this.#within<IncomingMessage>(ANSWER_WITHIN_MS, (resolve, reject) =>
      request(options, resolve).on("error", reject).end(),
    );
    this.cluster = response.headersDistinct["kunci-cluster"]?.[0];
    this.#body = response.setEncoding("utf8")[Symbol.asyncIterator]();
    return response.statusCode;
  }

  /** Returns the next part of the body, or nothing at its end. */
  read(withinMs: number): Promise<string | undefined> {
    return this.#within(withinMs, (resolve, reject) => this.#body?.next().then(({ value }) => resolve(value), reject));
  }

  /** Reads the whole body, and closes the connection. */
  async text(): Promise<string> {
    for (let text = ""; text.length <= TEXT_LENGTH_MAX; ) {
      const part = await this.read(ANSWER_WITHIN_MS);
      if (part === undefined) {
        this.close();
        return text;
      }
      text += part;
    }
    throw new Error("the response is too long");
  }

  close(): void {
    this.#stopListening();
    this.#socket?.destroy();
  }

  async #within<T>(
    ms: number,
    start: (resolve: (value: T) => void, reject: (why: unknown) => void) => void,
  ): Promise<T> {
    const limit = new TimeLimit(ms, () => this.#cancellation.cancel(new Error(`it was silent for ${ms} ms`)));
    try {
      return await this.#cancellation.wait(start);
    } finally {
      limit.clear();
    }
  }
}
