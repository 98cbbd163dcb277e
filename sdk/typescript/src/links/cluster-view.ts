// What the connections to one cluster know together: its id, and its leader.

import type { Welcome } from "../wire/answer.js";
import type { Link } from "./link.js";

/** After this many late answers in a row, a node no longer counts as the leader. */
const LATE_ANSWERS_MAX = 2;

export class ClusterView {
  readonly #connected = new Set<Link>();
  readonly #onOtherCluster: () => void;
  readonly #isFixed: boolean;
  #id: string | undefined;
  #federation: string | undefined;
  #leader: string | undefined;
  #lateAnswers = 0;

  /** Without an `id`, the client may take a cluster for its own in place of any earlier one, and calls `onOtherCluster`. */
  constructor(id: string | undefined, onOtherCluster: () => void) {
    this.#id = id;
    this.#isFixed = id !== undefined;
    this.#onOtherCluster = onOtherCluster;
  }

  get id(): string | undefined {
    return this.#id;
  }

  get federation(): string | undefined {
    return this.#federation;
  }

  get leader(): string | undefined {
    return this.#leader;
  }

  /** Notes a welcome, or returns why its node is left out: the locks of another cluster are other locks. */
  admit(link: Link, { cluster, federation, leader }: Welcome): string | undefined {
    if (cluster === undefined) return "the node belongs to no cluster yet";
    if (cluster !== this.#id) {
      if (this.#isFixed) return `it belongs to cluster ${cluster}, and its cell is cluster ${this.#id}`;
      const staysHere = this.#connected.size > 0 || link.isLearned;
      if (staysHere) return `it belongs to cluster ${cluster}, the others to ${this.#id}`;
      this.#id = cluster;
      this.#leader = this.#federation = undefined;
      this.#onOtherCluster();
    }
    this.#connected.add(link);
    this.#federation = federation ?? this.#federation;
    this.#leader = leader ?? this.#leader;
    return undefined;
  }

  left(link: Link): void {
    this.#connected.delete(link);
    this.leadsNoMore(link.address.text);
  }

  leads(address: string): void {
    this.#leader = address;
    this.#lateAnswers = 0;
  }

  leadsNoMore(address: string): void {
    if (address !== this.#leader) return;
    this.#leader = undefined;
    this.#lateAnswers = 0;
  }

  answersLate(address: string): void {
    if (address === this.#leader && ++this.#lateAnswers >= LATE_ANSWERS_MAX) this.leadsNoMore(address);
  }
}
