// The cells that a client knows, and the routes to them. Outside a federation there is only the home cell.

import type { Clock } from "../clock.js";
import { AccessToken } from "../links/access-token.js";
import { type Address, parseAddress } from "../links/endpoints.js";
import type { Links, SharedByCells } from "../links/links.js";
import { Tls } from "../links/tls.js";
import type { Welcome } from "../wire/answer.js";
import type { Redirect } from "../wire/refusal.js";
import { Cell } from "./cell.js";
import type { Settings } from "./engine.js";
import { CELLS_MAX, Routes } from "./routes.js";

/** The most cells that aren't replaced. A federation has at most 64. */
const CURRENT_MAX = 255;

export class Cells {
  /** The cell of the first endpoint that answered. */
  readonly home: Cell;
  /** By {@link Cell.index}. None is removed, because a lock may still name it. */
  readonly all: Cell[];
  readonly routes: Routes = new Routes();
  readonly #shared: SharedByCells;
  /** The cells of the home's federation, beginning with the home. */
  readonly #known: Cell[];
  #isStopped = false;

  constructor(settings: Settings, clock: Clock) {
    this.#shared = {
      clock,
      tls: settings.tls && new Tls(settings.tls),
      accessToken: new AccessToken(settings),
      takeIfOtherCell: (address, welcome) => this.#takeIfOtherCell(address, welcome),
      connected: () => {
        for (const cell of this.all) this.#updateReplaced(cell);
      },
      skipsRetry: (links, address) => this.#skipsRetry(links, address),
      homeReplaced: () => {
        this.#known.splice(1);
        this.routes.clear();
      },
    };
    this.home = new Cell(0, settings, this.#shared);
    this.all = [this.home];
    this.#known = [this.home];
  }

  /** The cell that is asked about a name without a route: the home, unless only others are connected. */
  get entry(): Cell {
    if (this.#known.length === 1) return this.home;
    return this.#known.find((cell) => cell.links.has("up")) ?? this.home;
  }

  /** Returns a cell that may answer in place of those that have failed. */
  substitute(failed: ReadonlyMap<Cell, unknown>): Cell | undefined {
    const others = this.#known.filter((cell) => !cell.isReplaced && !failed.has(cell));
    return others.find((cell) => cell.links.has("up")) ?? others.find((cell) => cell.links.has("connecting"));
  }

  routed(resource: string): Cell | undefined {
    const index = this.routes.find(resource);
    const cell = index === undefined ? undefined : this.all[index];
    return cell?.isReplaced ? undefined : cell;
  }

  /** Notes the route, and returns its cell, unless the client can't connect to that. */
  follow(resource: string, { name, cluster, members, slots }: Redirect): Cell | undefined {
    const addresses = members.flatMap((text) => parseAddress(text) ?? []);
    const cell = this.#connect(cluster, addresses);
    if (!cell) return undefined;
    cell.name = name;
    this.routes.learn(resource, cell.index, slots);
    return cell;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.all.map((cell) => cell.stop()));
  }

  /** The home is never given up, because its endpoints are how the client finds the next restored cluster. */
  #skipsRetry(links: Links, address: Address): boolean {
    if (links === this.home.links) return this.#known.slice(1).some((cell) => cell.links.isConnectedTo(address));
    const cell = this.all.find((any) => any.links === links);
    if (cell) this.#updateReplaced(cell);
    return cell?.isReplaced ?? false;
  }

  /** Only connections count as proof, because a node that lags may still redirect to the old cluster. */
  #updateReplaced(cell: Cell): void {
    if (cell === this.home || cell.links.isConnected) cell.isReplaced = false;
    else cell.isReplaced ||= !this.#known.includes(cell) || this.#known.some((other) => hasPlaceOf(other, cell));
  }

  #takeIfOtherCell(address: Address, { cluster, federation }: Welcome): boolean {
    if (cluster === undefined || federation === undefined || cluster === this.home.links.cluster.id) return false;
    // The home's connections may be older than the federation, so the other cells count too.
    const views = this.#known.map((cell) => cell.links.cluster);
    if (!views.some((view) => view.federation === federation || view.id === cluster)) return false;
    this.#connect(cluster, [address]);
    return true;
  }

  #connect(cluster: string, addresses: readonly Address[]): Cell | undefined {
    if (this.#isStopped) return undefined;
    let cell = this.#known.find(({ links }) => links.cluster.id === cluster);
    if (!cell) {
      const current = this.all.filter(({ isReplaced }) => !isReplaced);
      if (addresses.length === 0 || current.length >= CURRENT_MAX || this.all.length >= CELLS_MAX) return undefined;
      cell = new Cell(this.all.length, { ...this.home.settings, addresses: [], cluster }, this.#shared);
      this.all.push(cell);
      this.#known.push(cell);
    }
    cell.links.refresh(addresses);
    return cell;
  }
}

/** Returns whether a cell is connected under the name of `old`. While a name is unknown, an address decides. */
function hasPlaceOf({ name, links }: Cell, old: Cell): boolean {
  if (!links.isConnected) return false;
  if (name !== undefined && old.name !== undefined) return name === old.name;
  return old.links.nodes.addresses.some((address) => links.isConnectedTo(address));
}
