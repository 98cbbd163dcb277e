// Keeps a link to each member that the nodes name, and drops the links to former members.

import { type Address, parseAddress } from "./endpoints.js";
import type { Link } from "./link.js";

/** A cluster has fewer members. */
const LEARNED_MAX = 16;

export class Members {
  readonly #linkTo: (address: Address) => Link | undefined;
  #links: Link[] = [];
  #newestList: Address[] = [];

  /** `linkTo` returns nothing for an address that the program gave. */
  constructor(linkTo: (address: Address) => Link | undefined) {
    this.#linkTo = linkTo;
  }

  get links(): readonly Link[] {
    return this.#links;
  }

  listed(addresses: readonly string[]): void {
    this.#newestList = addresses.flatMap((text) => parseAddress(text) ?? []);
    this.update();
  }

  /** The list may come from a node that lags, so a link that it lacks stays while it is up. */
  update(): void {
    const isListed = (link: Link) => this.#newestList.some(({ text }) => text === link.address.text);
    this.#drop(this.#links.filter((link) => link.health !== "up" && !isListed(link)));
    for (const address of this.#newestList) {
      const isKnown = this.#links.some((link) => link.address.text === address.text);
      const link = isKnown || this.#links.length >= LEARNED_MAX ? undefined : this.#linkTo(address);
      if (!link) continue;
      link.isLearned = true;
      this.#links.push(link);
    }
  }

  forget(): void {
    this.#newestList = [];
    this.#drop(this.#links);
  }

  #drop(links: readonly Link[]): void {
    this.#links = this.#links.filter((link) => !links.includes(link));
    for (const link of links) link.close();
  }
}
