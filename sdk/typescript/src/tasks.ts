// Tracks running tasks, so that a caller can wait for them to end.

export class Tasks {
  readonly #running = new Set<Promise<unknown>>();

  /** Returns `task`, whose rejection counts as handled from now on. */
  add<T>(task: Promise<T>): Promise<T> {
    const remove = () => this.#running.delete(task);
    this.#running.add(task);
    task.then(remove, remove);
    return task;
  }

  /** Waits for the tasks that run now, and not for later ones. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#running);
  }
}
