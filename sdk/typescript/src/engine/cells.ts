// The cells that a client knows, and the routes to them. Outside a federation there is only the home cell.

import type { Clock } from "../clock.js";
import { AccessToken } from "../links/access-token.js";
import { type Address, parseAddress } from "../links/endpoints.js";
import type { SharedByCells } from "../links/links.js";
import { Tls } from "../links/tls.js";
import type { Welcome } from "../wire/answer.js";
import type { Redirect } from "../wire/refusal.js";
import { Cell } from "./cell.js";
import type { Settings } from "./engine.js";
import { CELLS_MAX, Routes } from "./routes.js";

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
    const others = this.#known.filter((cell) => !failed.has(cell));
    return others.find((cell) => cell.links.has("up")) ?? others.find((cell) => cell.links.has("connecting"));
  }

  routed(resource: string): Cell | undefined {
    const index = this.routes.find(resource);
    return index === undefined ? undefined : this.all[index];
  }

  /** Notes the route, and returns its cell, unless the client can't connect to that. */
  follow(resource: string, { cluster, members, slots }: Redirect): Cell | undefined {
    const addresses = members.flatMap((text) => parseAddress(text) ?? []);
    const cell = this.#connect(cluster, addresses);
    if (cell) this.routes.learn(resource, cell.index, slots);
    return cell;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.all.map((cell) => cell.stop()));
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
      if (addresses.length === 0 || this.all.length >= CELLS_MAX) return undefined;
      cell = new Cell(this.all.length, { ...this.home.settings, addresses: [], cluster }, this.#shared);
      this.all.push(cell);
      this.#known.push(cell);
    }
    cell.links.refresh(addresses);
    return cell;
  }
}
