package kunci.client;

/**
 * Warns if the process exits during a run of a job. The JVM doesn't show its exit code to a
 * shutdown hook, so even {@code System.exit(0)} can't count as a success.
 */
final class ExitWarning {
  private ExitWarning() {}

  /** Watches until the run's release has ended, which may be after a transaction. */
  static void watch(HeldLock run) {
    Thread hook = Workers.daemon("kunci-exit", () -> warn(run));
    unlessExiting(() -> Runtime.getRuntime().addShutdownHook(hook));
    run.released.whenComplete(
        (none, error) -> unlessExiting(() -> Runtime.getRuntime().removeShutdownHook(hook)));
  }

  private static void warn(HeldLock run) {
    if (!run.released.isDone()) {
      // Logging libraries close their handlers in shutdown hooks of their own.
      System.err.println(
          "kunci: the process is exiting during the job "
              + run.resource()
              + ". The job isn't recorded as done unless it returns first, so it may run again. A"
              + " job must return instead of calling System.exit.");
    }
  }

  private static void unlessExiting(Runnable changeHooks) {
    try {
      changeHooks.run();
    } catch (IllegalStateException isExiting) {
      // The JVM has started its hooks already.
    }
  }
}
