// The heights of a table's rows. They differ, because every text wraps instead of being cut.

/** Heights in pixels. A row that was never drawn counts as `least` high. */
export class RowHeights {
  private readonly measured = new Map<number, number>();

  constructor(public least: number) {}

  /** Notes the height of a row, and returns by how much that differs from what was assumed. */
  record(index: number, height: number): number {
    const change = height - (this.measured.get(index) ?? this.least);
    // Less than this is rounding, which depends on where the row is drawn.
    if (Math.abs(change) < 0.1) return 0;
    this.measured.set(index, height);
    return change;
  }

  /** The height of all rows before this one. */
  top(index: number): number {
    let sum = index * this.least;
    for (const [row, height] of this.measured) if (row < index) sum += height - this.least;
    return sum;
  }

  /** Which of `count` rows lies at this distance from the top. */
  indexAt(distance: number, count: number): number {
    let [low, high] = [0, count - 1];
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.top(middle) <= distance) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
