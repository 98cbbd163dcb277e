// A binary heap of items ordered by time, from which any item can be removed.

interface Entry<T> {
  readonly item: T;
  index: number;
}

export class Schedule<T> {
  readonly #heap: Entry<T>[] = [];
  /** The time of each place in the heap. Side by side, they are compared without a visit to their entries. */
  readonly #times: number[] = [];
  readonly #entries = new Map<T, Entry<T>>();

  /** The earliest time; `Infinity` without items. */
  get firstAt(): number {
    return this.#timeAt(0);
  }

  set(item: T, at: number): void {
    let entry = this.#entries.get(item);
    if (!entry) {
      entry = { item, index: this.#heap.length };
      this.#entries.set(item, entry);
    }
    this.#settle(entry, entry.index, at);
  }

  delete(item: T): void {
    const entry = this.#entries.get(item);
    if (!entry) return;
    this.#entries.delete(item);
    const last = this.#heap.pop();
    const at = this.#times.pop() ?? Infinity;
    if (last && last !== entry) this.#settle(last, entry.index, at);
  }

  /** Returns the items whose time is `limit` or earlier, in no order. */
  upTo(limit: number): T[] {
    const items: T[] = [];
    const visit = (index: number): void => {
      const entry = this.#heap[index];
      if (!entry || this.#timeAt(index) > limit) return;
      items.push(entry.item);
      visit(2 * index + 1);
      visit(2 * index + 2);
    };
    visit(0);
    return items;
  }

  #timeAt(index: number): number {
    return index < this.#times.length ? (this.#times[index] as number) : Infinity;
  }

  /** Moves the free place at `start` up or down to where `at` belongs, and puts the entry there. */
  #settle(entry: Entry<T>, start: number, at: number): void {
    let free = start;
    for (;;) {
      const parent = (free - 1) >> 1;
      const left = 2 * free + 1;
      const child = this.#timeAt(left + 1) < this.#timeAt(left) ? left + 1 : left;
      const goesUp = free > 0 && at < this.#timeAt(parent);
      if (!goesUp && at <= this.#timeAt(child)) break;
      const next = goesUp ? parent : child;
      this.#put(this.#heap[next] as Entry<T>, free, this.#timeAt(next));
      free = next;
    }
    this.#put(entry, free, at);
  }

  #put(entry: Entry<T>, index: number, at: number): void {
    entry.index = index;
    this.#heap[index] = entry;
    this.#times[index] = at;
  }
}
