// A binary heap of items ordered by time, from which any item can be removed.

interface Entry<T> {
  readonly item: T;
  readonly at: number;
  index: number;
}

export class Schedule<T> {
  readonly #heap: Entry<T>[] = [];
  readonly #entries = new Map<T, Entry<T>>();

  /** The earliest time; `Infinity` without items. */
  get firstAt(): number {
    return this.#heap[0]?.at ?? Infinity;
  }

  set(item: T, at: number): void {
    this.delete(item);
    const entry = { item, at, index: this.#heap.length };
    this.#heap.push(entry);
    this.#entries.set(item, entry);
    this.#restoreOrder(entry);
  }

  delete(item: T): void {
    const entry = this.#entries.get(item);
    const last = this.#heap.at(-1);
    if (!entry || !last) return;
    this.#entries.delete(item);
    this.#swap(entry, last);
    this.#heap.pop();
    if (last !== entry) this.#restoreOrder(last);
  }

  /** Returns the items whose time is `limit` or earlier, in no order. */
  upTo(limit: number): T[] {
    const items: T[] = [];
    const visit = (index: number): void => {
      const entry = this.#heap[index];
      if (!entry || entry.at > limit) return;
      items.push(entry.item);
      visit(2 * index + 1);
      visit(2 * index + 2);
    };
    visit(0);
    return items;
  }

  #restoreOrder(entry: Entry<T>): void {
    for (;;) {
      const parent = entry.index > 0 ? this.#heap[(entry.index - 1) >> 1] : undefined;
      const left = this.#heap[2 * entry.index + 1];
      const right = this.#heap[2 * entry.index + 2];
      const child = left && right && right.at < left.at ? right : left;
      if (parent && entry.at < parent.at) this.#swap(entry, parent);
      else if (child && child.at < entry.at) this.#swap(entry, child);
      else return;
    }
  }

  #swap(one: Entry<T>, other: Entry<T>): void {
    [one.index, other.index] = [other.index, one.index];
    this.#heap[one.index] = one;
    this.#heap[other.index] = other;
  }
}
