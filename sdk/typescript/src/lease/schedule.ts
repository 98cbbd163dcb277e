// A heap of items ordered by time, from which any item can be removed.

/** How many places lie below each one. Four are as quick to compare as two, and halve the moves. */
const CHILDREN = 4;
const UNLISTED = -1;

/** Where an item is in one schedule. The item keeps its entry, which spares a lookup in a large map. */
export class Entry<T> {
  readonly item: T;
  index: number = UNLISTED;

  constructor(item: T) {
    this.item = item;
  }
}

export class Schedule<T> {
  readonly #heap: Entry<T>[] = [];
  /** The time of each place in the heap. Side by side, they are compared without a visit to their entries. */
  readonly #times: number[] = [];

  /** The earliest time; `Infinity` without items. */
  get firstAt(): number {
    return this.#timeAt(0);
  }

  set(entry: Entry<T>, at: number): void {
    this.#settle(entry, entry.index === UNLISTED ? this.#heap.length : entry.index, at);
  }

  delete(entry: Entry<T>): void {
    const { index } = entry;
    if (index === UNLISTED) return;
    entry.index = UNLISTED;
    const last = this.#heap.pop();
    const at = this.#times.pop() ?? Infinity;
    if (last && last !== entry) this.#settle(last, index, at);
  }

  /** Returns the items whose time is `limit` or earlier, in no order. */
  upTo(limit: number): T[] {
    const items: T[] = [];
    const visit = (index: number): void => {
      if (index >= this.#heap.length || this.#timeAt(index) > limit) return;
      items.push((this.#heap[index] as Entry<T>).item);
      for (let child = 1; child <= CHILDREN; child++) visit(CHILDREN * index + child);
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
      let next = Math.floor((free - 1) / CHILDREN);
      if (free === 0 || this.#timeAt(next) <= at) {
        next = this.#earliestChild(free);
        if (at <= this.#timeAt(next)) break;
      }
      this.#put(this.#heap[next] as Entry<T>, free, this.#timeAt(next));
      free = next;
    }
    this.#put(entry, free, at);
  }

  #earliestChild(parent: number): number {
    const first = CHILDREN * parent + 1;
    let earliest = first;
    for (let child = first + 1; child < first + CHILDREN; child++) {
      if (this.#timeAt(child) < this.#timeAt(earliest)) earliest = child;
    }
    return earliest;
  }

  #put(entry: Entry<T>, index: number, at: number): void {
    entry.index = index;
    this.#heap[index] = entry;
    this.#times[index] = at;
  }
}
