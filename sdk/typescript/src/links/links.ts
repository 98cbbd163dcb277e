// All connections of a client to one cluster, and the choice among them.

import type { Clock } from "../clock.js";
import { unreachable } from "../errors.js";
import { steadyNow, Timer } from "../timers.js";
import type { Announcement, LeaseEnded } from "../wire/answer.js";
import type { AccessTokenSource } from "./access-token.js";
import { ClusterView } from "./cluster-view.js";
import { type Address, parseAddress } from "./endpoints.js";
import { type Health, Link, type LinkContext } from "./link.js";
import { Members } from "./members.js";
import type { TlsFiles } from "./tls.js";

/** The most addresses that are taken from redirects. A cluster has fewer members. */
const REDIRECTED_MAX = 16;
/** A new leader keeps a waiter's turn for 2 s, so during an outage broken connections are tried this often. */
const HURRY_EVERY_MS = 500;
/** This is longer than a try at a silent node takes. */
const HURRY_FOR_MS = 5_000;
/** The smallest rank is chosen. A node that doesn't lead has one more, or two with an old term. */
const RANKS: Record<Health, number> = { up: 0, connecting: 3, down: 6 };

export interface LinkSettings extends AccessTokenSource {
  readonly addresses: readonly Address[];
  readonly tls: TlsFiles | undefined;
  readonly allowsBestEffort: boolean;
  /** Whether to connect to the members that nodes name. */
  readonly discovers: boolean;
  /** The cluster id of a cell other than the home, which is whatever cluster its addresses reach. */
  readonly cluster?: string;
}

/** What the connections to all cells have in common. */
export interface SharedByCells extends Pick<LinkContext, "tls" | "accessToken" | "takeIfOtherCell" | "connected"> {
  readonly clock: Clock;
  /** The endpoints lead to another cluster than before, which is no cell of the same federation. */
  homeReplaced(): void;
  /** See {@link LinkContext.skipsRetry}. */
  skipsRetry(links: Links, address: Address): boolean;
}

/** Where a client can reach its cluster. */
export interface Nodes {
  /** The most promising address comes first. */
  readonly addresses: readonly Address[];
  readonly cluster: string | undefined;
}

export class Links {
  readonly cluster: ClusterView;
  readonly clock: Clock;
  /** These are called when a new leader is announced, and when it begins to serve. */
  readonly onNewLeader: Set<() => void> = new Set();
  readonly #context: LinkContext;
  /** The links to the given addresses, and then those that redirects have added. */
  readonly #links: Link[];
  readonly #members = new Members((address) => this.#linkToLearn(address));
  readonly #isHome: boolean;
  #givenCount: number;
  #turn = 0;
  #hurriesUntil = 0;
  #hurryTimer: Timer | undefined;
  #onChange: (() => void) | undefined;

  constructor(settings: LinkSettings, shared: SharedByCells, leaseEnded: (ended: LeaseEnded) => void) {
    const { addresses, cluster, allowsBestEffort, discovers } = settings;
    this.clock = shared.clock;
    this.#isHome = cluster === undefined;
    this.cluster = new ClusterView(cluster, addresses, () => {
      this.#members.forget();
      shared.homeReplaced();
    });
    this.#context = {
      tls: shared.tls,
      accessToken: shared.accessToken,
      takeIfOtherCell: (address, welcome) => this.#isHome && shared.takeIfOtherCell(address, welcome),
      connectUnknown: () => {
        for (const link of this.#links) if (this.cluster.given.isUnknown(link.address)) link.connect();
      },
      connected: shared.connected,
      skipsRetry: (address) => shared.skipsRetry(this, address),
      allowsBestEffort,
      cluster: this.cluster,
      changed: () => {
        this.#members.update();
        this.#onChange?.();
      },
      leaseEnded,
      members: (listed) => {
        if (discovers) this.#members.listed(listed);
      },
      announced: (announcement) => this.#followTerm(announcement),
    };
    this.#links = atLeastTwo(addresses).map((address) => new Link(address, this.#context));
    this.#givenCount = this.#links.length;
  }

  get count(): number {
    return this.#usable.length;
  }

  get nodes(): Nodes {
    const ranked = this.#usable.toSorted((one, other) => this.#rank(one) - this.#rank(other));
    const distinct = new Map(ranked.map(({ address }) => [address.text, address]));
    return { addresses: [...distinct.values()], cluster: this.cluster.id };
  }

  get isConnected(): boolean {
    return this.#usable.some((link) => link.isConnected);
  }

  isConnectedTo({ text }: Address): boolean {
    return this.#usable.some((link) => link.isConnected && link.address.text === text);
  }

  has(health: Health): boolean {
    return this.#usable.some((link) => link.health === health);
  }

  /** Takes addresses of this cell from a redirect or an endpoint. The home needs them only when its own have failed. */
  refresh(addresses: readonly Address[]): void {
    if (this.#isHome) {
      if (!this.has("up")) this.#members.listed(addresses.map(({ text }) => text));
      return;
    }
    const known = new Set(this.#usable.map((link) => link.address.text));
    const fresh = addresses.slice(0, REDIRECTED_MAX).filter(({ text }) => !known.has(text));
    for (const address of known.size === 0 ? atLeastTwo(fresh) : fresh) {
      if (this.#givenCount >= REDIRECTED_MAX) {
        const oldest = this.#links.slice(0, this.#givenCount).findIndex((link) => !isUp(link));
        if (oldest < 0) return;
        this.#givenCount--;
        this.#links.splice(oldest, 1)[0]?.close();
      }
      this.#links.splice(this.#givenCount++, 0, new Link(address, this.#context));
    }
  }

  /** Resolves once a server has answered on one connection, and rejects when each has failed. */
  anyUp(): Promise<void> {
    return new Promise<void>((resolve, reject) => {
      this.#onChange = () => {
        const reasons = new Set(this.#links.map((link) => link.why));
        if (this.#links.some((link) => link.health === "up")) resolve();
        else if (!reasons.has("")) reject(unreachable([...reasons].join("; "), "not_applied"));
      };
      this.#onChange();
    }).finally(() => {
      this.#onChange = undefined;
    });
  }

  /** Returns the leader's link, else the working ones in turn, and a broken one only if there is no other. */
  pick(tried: readonly Link[]): Link | undefined {
    const usable = this.#usable;
    if (!usable.some(isUp)) {
      for (const link of [...this.#members.links, ...this.#links.filter(isOfOtherCell)]) link.connectSoon();
    }
    return this.#best(usable.filter((link) => !tried.includes(link)));
  }

  /** Returns the link to the leader that a redirect named, unless it was tried or its address is none. */
  follow(leader: string, tried: readonly Link[]): Link | undefined {
    const leads = (link: Link) => link.address.text === leader || link.node === leader;
    if (tried.some(leads)) return undefined;
    return this.#best([...this.#links, ...this.#members.links].filter(leads)) ?? this.#add(leader);
  }

  /** A waiter has lost its connection. For a while, every broken one is tried often, however many waiters ask. */
  hurry(): void {
    this.#hurriesUntil = steadyNow() + HURRY_FOR_MS;
    this.#hurryTimer ??= new Timer(HURRY_EVERY_MS, () => this.#connectBroken());
  }

  close(): void {
    this.#hurryTimer?.clear();
    this.#members.forget();
    for (const link of this.#links) link.close();
  }

  /** A learned address may be out of reach, and then no request waits for it. */
  get #usable(): readonly Link[] {
    const learned = this.#members.links;
    const isMixed = this.#links.some(isOfOtherCell) && !this.#links.every(isOfOtherCell);
    const own = isMixed ? this.#links.filter((link) => !link.isOfOtherCell) : this.#links;
    return learned.length === 0 ? own : [...own, ...learned.filter((link) => link.isInReach)];
  }

  #connectBroken(): void {
    for (const link of [...this.#links, ...this.#members.links]) if (!link.isOfOtherCell) link.connectSoon();
    const goesOn = steadyNow() < this.#hurriesUntil;
    this.#hurryTimer = goesOn ? new Timer(HURRY_EVERY_MS, () => this.#connectBroken()) : undefined;
  }

  #followTerm(next: Announcement): void {
    const { cluster } = this;
    // The first term shows no change: the other connections are just about to announce it too.
    const isChange = (cluster.announcement?.term ?? Infinity) < next.term;
    if (!cluster.announce(next)) return;
    const overtaken = [...this.#links, ...this.#members.links].filter((link) =>
      link.isConnected
        ? cluster.hasOldTerm(link) || (isChange && cluster.isBehind(link))
        : next.isHere || cluster.isBehind(link),
    );
    // All of them count as down before the first request chooses its next link.
    for (const link of overtaken) link.fallBehind();
    for (const link of overtaken) link.overtake();
    for (const listener of this.onNewLeader) listener();
  }

  #rank(link: Link): number {
    if (link.node === this.cluster.leader) return RANKS[link.health];
    return RANKS[link.health] + (this.cluster.hasOldTerm(link) ? 2 : 1);
  }

  #best(links: Link[]): Link | undefined {
    const best = links.reduce((smallest, link) => Math.min(smallest, this.#rank(link)), Infinity);
    const equals = links.filter((link) => this.#rank(link) === best);
    return equals.length > 1 ? equals[this.#turn++ % equals.length] : equals[0];
  }

  #add(leader: string): Link | undefined {
    const address = parseAddress(leader);
    if (!address) return undefined;
    if (this.#links.length >= this.#givenCount + REDIRECTED_MAX) this.#links.splice(this.#givenCount, 1)[0]?.close();
    const link = new Link(address, this.#context);
    this.#links.push(link);
    return link;
  }

  /** Returns a new link, or hands over the one that a redirect has added. A given address needs none. */
  #linkToLearn(address: Address): Link | undefined {
    const index = this.#links.findIndex((link) => link.address.text === address.text);
    if (index < 0) return new Link(address, this.#context);
    return index < this.#givenCount ? undefined : this.#links.splice(index, 1)[0];
  }
}

/** A second connection to a single server survives the end of the first. */
function atLeastTwo(addresses: readonly Address[]): readonly Address[] {
  return addresses.length === 1 ? [...addresses, ...addresses] : addresses;
}

function isOfOtherCell(link: Link): boolean {
  return link.isOfOtherCell;
}

function isUp(link: Link): boolean {
  return link.health === "up";
}
