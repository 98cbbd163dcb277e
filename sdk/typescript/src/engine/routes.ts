// Remembers which cell owns which names, as redirects have said. A wrong route only costs another redirect.

import { SLOT_COUNT, type Slots } from "../wire/refusal.js";

const NAMESPACES_MAX = 4_096;
/** A route takes two bytes, and this value means that there is none. */
export const CELLS_MAX = 65_535;
const NO_ROUTE = CELLS_MAX;
const CRC_POLYNOMIAL = 0xedb88320;

export class Routes {
  /** For each namespace, the index of the cell of each slot. */
  readonly #owners = new Map<string, Uint16Array>();

  find(resource: string): number | undefined {
    if (this.#owners.size === 0) return undefined;
    const cell = this.#owners.get(namespaceOf(resource))?.[slotOf(resource)];
    return cell === NO_ROUTE ? undefined : cell;
  }

  /** Without `slots`, the route is for the slot of the resource alone. */
  learn(resource: string, cell: number, slots?: Slots): void {
    const namespace = namespaceOf(resource);
    let owners = this.#owners.get(namespace);
    if (!owners) {
      if (this.#owners.size >= NAMESPACES_MAX) this.clear();
      owners = new Uint16Array(SLOT_COUNT).fill(NO_ROUTE);
      this.#owners.set(namespace, owners);
    }
    if (slots) owners.fill(cell, slots.first, slots.last + 1);
    else owners[slotOf(resource)] = cell;
  }

  /** Forgets the routes to a cell in the namespace of the resource. */
  forget(resource: string, cell: number): void {
    const owners = this.#owners.get(namespaceOf(resource));
    owners?.set(owners.map((owner) => (owner === cell ? NO_ROUTE : owner)));
  }

  clear(): void {
    this.#owners.clear();
  }
}

function namespaceOf(resource: string): string {
  return resource.split("/", 1).join();
}

/** The CRC-32 of the name before its second `/`. Node has `zlib.crc32` only from 20.15 on. */
export function slotOf(resource: string): number {
  let crc = ~0;
  for (const byte of Buffer.from(resource.split("/", 2).join("/"))) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? CRC_POLYNOMIAL : 0);
  }
  return (~crc >>> 0) % SLOT_COUNT;
}
