// Compares the clusters of the given addresses, before the client takes one as its own.
//
// Unrelated clusters grant the same lock twice. If each client took the cluster that answers first, two clients with
// the same addresses could take different ones.

import { TimeLimit } from "../timers.js";
import type { Welcome } from "../wire/answer.js";
import type { Address } from "./endpoints.js";

/** How long a welcome waits for the outcomes of the other addresses. */
const COMPARED_WITHIN_MS = 500;
const TWO_CLUSTERS = "the endpoints belong to two clusters, which can grant the same lock";

/** How the latest try to connect has ended. It is unknown until one has, and after its connection has broken. */
type Outcome = Welcome | "failed" | "unknown";

export class GivenAddresses {
  readonly #outcomes: Map<string, Outcome>;
  /** The last cluster of most addresses, which objects to others also while its nodes are down. */
  #majority: [string, Welcome][] = [];
  /** Each of these ends its wait if the outcomes allow that. */
  readonly #waits = new Set<() => void>();

  constructor(addresses: readonly Address[]) {
    this.#outcomes = new Map(addresses.map(({ text }) => [text, "unknown"]));
  }

  has({ text }: Address): boolean {
    return this.#outcomes.has(text);
  }

  isUnknown({ text }: Address): boolean {
    return this.#outcomes.get(text) === "unknown";
  }

  /** Ignores an address that wasn't given. */
  note(address: Address, outcome: Outcome): void {
    if (!this.has(address)) return;
    const hasNoCluster = typeof outcome === "object" && outcome.cluster === undefined;
    this.#outcomes.set(address.text, hasNoCluster ? "failed" : outcome);
    if (typeof outcome === "object" && this.#hasMajority(outcome))
      this.#majority = [["until now most endpoints", outcome]];
    for (const check of this.#waits) check();
  }

  /**
   * Calls `then` when most addresses agree with the welcome, none is unknown, or the time is over. It gets the reason
   * why the client can't take that cluster, if there is one. The returned function cancels the wait.
   */
  compare({ text }: Address, welcome: Welcome, then: (objection: string | undefined) => void): () => void {
    const cancel = () => {
      limit.clear();
      this.#waits.delete(check);
    };
    const end = () => {
      cancel();
      then(this.#objection(text, welcome));
    };
    const check = () => {
      if (this.#hasMajority(welcome) || ![...this.#outcomes.values()].includes("unknown")) end();
    };
    const limit = new TimeLimit(COMPARED_WITHIN_MS, end);
    this.#waits.add(check);
    check();
    return cancel;
  }

  /** Adds to a failure that no cluster can be taken, which a dead address must not hide. */
  explained(why: string): string {
    const objections = this.#welcomes.map(([address, welcome]) => this.#objection(address, welcome));
    const hasNoChoice = objections.length > 0 && !objections.includes(undefined);
    return hasNoChoice && !why.includes(TWO_CLUSTERS) ? `${why}; ${objections[0]}` : why;
  }

  get #welcomes(): [string, Welcome][] {
    return [...this.#outcomes].filter((entry): entry is [string, Welcome] => typeof entry[1] === "object");
  }

  #hasMajority(welcome: Welcome): boolean {
    return 2 * this.#welcomes.filter(([, other]) => areRelated(welcome, other)).length > this.#outcomes.size;
  }

  #objection(address: string, welcome: Welcome): string | undefined {
    const others = [...this.#welcomes, ...this.#majority];
    const [otherAddress, other] = others.find(([, any]) => !areRelated(welcome, any)) ?? [];
    if (!other || this.#hasMajority(welcome)) return undefined;
    const both = `${address} is in cluster ${welcome.cluster}, and ${otherAddress} in cluster ${other.cluster}`;
    return `${TWO_CLUSTERS}: ${both}; give only the nodes of one cluster`;
  }
}

type Ids = Pick<Welcome, "cluster" | "federation">;

/** Returns whether the two name one cluster, or cells of one federation. */
export function areRelated(one: Ids, other: Ids): boolean {
  return one.cluster === other.cluster || (!!one.federation && one.federation === other.federation);
}
