// What the connections to one cluster know together: its id, and its leader.

import type { Announcement, Welcome } from "../wire/answer.js";
import type { Address } from "./endpoints.js";
import { areRelated, GivenAddresses } from "./given.js";

/** After this many late answers in a row, a node no longer counts as the leader. */
const LATE_ANSWERS_MAX = 2;

/** What a link knows about its node. */
interface NodeView {
  readonly address: Address;
  /** The address by which the cluster names the node. */
  readonly node: string;
  /** The last term that the node has announced on the current connection, or 0. */
  readonly term: number;
}

export class ClusterView {
  readonly given: GivenAddresses;
  readonly #connected = new Set<NodeView>();
  readonly #onOtherCluster: () => void;
  readonly #isFixed: boolean;
  #id: string | undefined;
  #federation: string | undefined;
  #leader: string | undefined;
  #lateAnswers = 0;
  #announcement: Announcement | undefined;

  /** Without an `id`, the client may take a cluster for its own in place of any earlier one, and calls `onOtherCluster`. */
  constructor(id: string | undefined, addresses: readonly Address[], onOtherCluster: () => void) {
    this.given = new GivenAddresses(id === undefined ? addresses : []);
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

  /** The announcement with the largest term. */
  get announcement(): Announcement | undefined {
    return this.#announcement;
  }

  /** The leader of the largest term, until that node fails or names another. */
  get #announcedLeader(): string | undefined {
    return this.#leader === this.#announcement?.leader ? this.#leader : undefined;
  }

  /** Returns whether a welcome would decide which cluster the client uses. */
  wouldTake(link: NodeView, welcome: Welcome): boolean {
    if (welcome.cluster === undefined || !this.given.has(link.address) || this.#connected.size > 0) return false;
    return !areRelated(welcome, { cluster: this.#id, federation: this.#federation });
  }

  /** Notes a welcome, or returns why its node is left out: the locks of another cluster are other locks. */
  admit(link: NodeView, { cluster, federation, leader }: Welcome): string | undefined {
    if (cluster === undefined) return "the node belongs to no cluster yet";
    if (cluster !== this.#id) {
      if (this.#isFixed) return `it belongs to cluster ${cluster}, and its cell is cluster ${this.#id}`;
      const staysHere = this.#connected.size > 0 || !this.given.has(link.address);
      if (staysHere) return `it belongs to cluster ${cluster}, the others to ${this.#id}`;
      this.#id = cluster;
      this.#leader = this.#federation = this.#announcement = undefined;
      this.#onOtherCluster();
    }
    this.#connected.add(link);
    this.#federation = federation ?? this.#federation;
    this.#leader = this.#announcedLeader ?? leader ?? this.#leader;
    return undefined;
  }

  left(link: NodeView): void {
    this.#connected.delete(link);
    this.given.note(link.address, "unknown");
    this.leadsNoMore(link.node);
  }

  /** Notes an announcement, and returns whether it is news: a new leader, or that it has begun to serve. */
  announce(next: Announcement): boolean {
    const last = this.#announcement;
    // A term counts only while a connection has it, because a restored cluster has smaller ones.
    if ([...this.#connected].some((link) => link.term > next.term)) return false;
    if (last?.term === next.term && (last.isHere || !next.isHere)) return false;
    this.#announcement = next;
    this.#leader = next.leader;
    this.#lateAnswers = 0;
    return true;
  }

  /** Returns whether the link's node neither has announced the largest term nor leads in it. */
  isBehind(link: NodeView): boolean {
    const newest = this.#announcement;
    return newest !== undefined && link.term < newest.term && link.node !== newest.leader;
  }

  /** Returns whether the link is behind, and not because its node has announced no term yet. */
  hasOldTerm(link: NodeView): boolean {
    return link.term > 0 && this.isBehind(link);
  }

  /** Notes who leads according to an answer from `source`, unless a later term names another. Returns the leader. */
  leads(address: string, source: NodeView): string {
    if (this.isBehind(source) && this.#announcedLeader) return this.#announcedLeader;
    this.#leader = address;
    this.#lateAnswers = 0;
    return address;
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
