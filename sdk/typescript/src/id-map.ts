// A map for whole numbers that count up, such as the tags of requests.
//
// A `Map` whose entries come and go replaces its table again and again. Once the map is old, the garbage collector takes
// each discarded table for alive until its next full collection, and copies all that the table refers to.

const SLOTS_MIN = 16;

export class IdMap<T extends object> {
  /** Each id has one slot, and a later id takes that from an earlier one. The length is a power of two. */
  #ids: number[] = [];
  #values: (T | undefined)[] = [];
  readonly #displaced = new Map<number, T>();
  #size = 0;

  constructor() {
    this.clear();
  }

  get size(): number {
    return this.#size;
  }

  get(id: number): T | undefined {
    const slot = this.#slotOf(id);
    return this.#ids[slot] === id ? this.#values[slot] : this.#displaced.get(id);
  }

  set(id: number, value: T): void {
    this.delete(id);
    if (2 * ++this.#size > this.#ids.length) this.#resize(2 * this.#ids.length);
    this.#put(id, value);
  }

  delete(id: number): void {
    const slot = this.#slotOf(id);
    if (this.#ids[slot] === id) {
      this.#ids[slot] = Number.NaN;
      this.#values[slot] = undefined;
      this.#size--;
    } else if (this.#displaced.size > 0 && this.#displaced.delete(id)) {
      this.#size--;
    }
  }

  clear(): void {
    this.#displaced.clear();
    this.#values = [];
    this.#size = 0;
    this.#resize(SLOTS_MIN);
  }

  /** Returns a copy, in the order of the ids. */
  values(): T[] {
    const ids = [...this.#displaced.keys(), ...this.#ids.filter((id) => !Number.isNaN(id))];
    return ids.sort((one, other) => one - other).map((id) => this.get(id) as T);
  }

  #slotOf(id: number): number {
    return id & (this.#ids.length - 1);
  }

  #put(id: number, value: T): void {
    const slot = this.#slotOf(id);
    const earlier = this.#values[slot];
    if (earlier) this.#displaced.set(this.#ids[slot] as number, earlier);
    this.#ids[slot] = id;
    this.#values[slot] = value;
  }

  #resize(slots: number): void {
    const [ids, values] = [this.#ids, this.#values];
    this.#ids = new Array<number>(slots).fill(Number.NaN);
    this.#values = new Array<T | undefined>(slots).fill(undefined);
    for (const [slot, value] of values.entries()) if (value) this.#put(ids[slot] as number, value);
  }
}
