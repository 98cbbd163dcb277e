// Reads from the cluster's HTTP API, at the first node that can answer.

import { sleep } from "../cancellation.js";
import type { Settings } from "../engine/engine.js";
import { Retries } from "../engine/retries.js";
import { KunciError } from "../errors.js";
import { AccessToken } from "../links/access-token.js";
import type { Address } from "../links/endpoints.js";
import type { Nodes } from "../links/links.js";
import type { Failed, Passing } from "../links/round.js";
import { explain, Tls } from "../links/tls.js";
import { steadyNow } from "../timers.js";
import { errorOf, PAUSE_MS } from "../wire/refusal.js";
import { parseProblem } from "./bodies.js";
import { Exchange } from "./exchange.js";

export interface Get<T> {
  readonly path: string;
  readonly query: Record<string, string | number | undefined>;
  /** The cluster that has to answer. The default is the one that the client is connected to. */
  readonly cluster: string | undefined;
  /** A node that has just failed, and is asked last. */
  readonly avoid?: Address | undefined;
  readonly signal: AbortSignal;
  /** Takes over a successful exchange. After any error but a `KunciError`, the next node is asked. */
  read(exchange: Exchange): Promise<T>;
}

type Attempt<T> = { readonly type: "read"; readonly value: T } | Passing | Failed;

export class HttpApi {
  readonly #settings: Settings;
  readonly #nodes: () => Promise<Nodes>;
  readonly #tls: Tls | undefined;
  readonly #accessToken: AccessToken;

  constructor(settings: Settings, nodes: () => Promise<Nodes>) {
    this.#settings = settings;
    this.#nodes = nodes;
    this.#tls = settings.tls && new Tls(settings.tls);
    this.#accessToken = new AccessToken(settings);
  }

  /** Throws at a refusal, when no node can be reached, or when the retry timeout is over. */
  async get<T>(get: Get<T>): Promise<T> {
    const retries = new Retries(this.#settings.retryTimeoutMs);
    const rank = ({ text }: Address) => Number(text === get.avoid?.text);
    for (;;) {
      get.signal.throwIfAborted();
      const { addresses, cluster } = await this.#nodes();
      let passing: Passing | undefined;
      for (const address of addresses.toSorted((one, other) => rank(one) - rank(other))) {
        const attempt = await this.#ask(address, { ...get, cluster: get.cluster ?? cluster });
        if (attempt.type === "read") return attempt.value;
        if (attempt.type === "passing") passing = attempt;
        retries.note(attempt);
      }
      if (!passing) retries.outlast(this.#settings.outageMs ?? 0, steadyNow());
      await sleep(passing ? retries.pauseAfter(passing, steadyNow()) : PAUSE_MS, get.signal);
    }
  }

  async #ask<T>(address: Address, get: Get<T>): Promise<Attempt<T>> {
    const token = this.#accessToken.current;
    const headers = {
      ...(token && { authorization: `Bearer ${token}` }),
      ...(get.cluster && { "kunci-cluster": get.cluster }),
    };
    const exchange = new Exchange(address, get.signal);
    try {
      const status = await exchange.get(targetOf(get), headers, this.#tls);
      if (status === 200) return { type: "read", value: await get.read(exchange) };
      const text = await exchange.text();
      if (!text.startsWith("{")) throw new Error(`it answered with the status ${status}, and not as a kunci node`);
      const refusal = parseProblem(text);
      if (status === 503) return { type: "passing", refusal, afterMs: PAUSE_MS };
      if (status === 401 && this.#accessToken.hasReplaced(token)) return this.#ask(address, get);
      throw errorOf(this.#accessToken.explained(refusal));
    } catch (error) {
      exchange.close();
      get.signal.throwIfAborted();
      if (error instanceof KunciError) throw error;
      const why = `can't read ${get.path} at ${address.text}: ${explain(error as Error)}`;
      return { type: "failed", why, mayBeSent: false, isLearned: false };
    }
  }
}

function targetOf({ path, query }: Get<unknown>): string {
  const pairs = Object.entries(query).flatMap(([name, value = ""]) =>
    value === "" ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return pairs.length === 0 ? path : `${path}?${pairs.join("&")}`;
}
