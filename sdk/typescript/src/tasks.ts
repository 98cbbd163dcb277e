// Tracks running tasks, so that a caller can wait for them to end.

import { IdMap } from "./id-map.js";

export class Tasks {
  readonly #running = new IdMap<Promise<unknown>>();
  #lastId = 0;

  /** Returns `task`, whose rejection counts as handled from now on. */
  add<T>(task: Promise<T>): Promise<T> {
    const id = ++this.#lastId;
    const remove = () => this.#running.delete(id);
    this.#running.set(id, task);
    task.then(remove, remove);
    return task;
  }

  /** Waits for the tasks that run now, and not for later ones. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#running.values());
  }
}
