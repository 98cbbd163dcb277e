// What views keep about entries of the browser's history, so that going back returns to the same place.

/** More than a browser's history has. */
const KEPT = 200;

/** A map that forgets what was set longest ago. */
export class Remembered<T> {
  private readonly values = new Map<string, T>();

  get(key: string): T | undefined {
    return this.values.get(key);
  }

  set(key: string, value: T): void {
    this.values.delete(key);
    this.values.set(key, value);
    const [oldest] = this.values.keys();
    if (this.values.size > KEPT && oldest !== undefined) this.values.delete(oldest);
  }
}
