package kunci.client;

import java.lang.System.Logger.Level;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The threads for all that may block: a program's callbacks, name lookups, files and logging.
 *
 * <p>No task waits for another, since a callback that blocks must not hold back the news of a loss.
 * Only one thread is called at a time, so a burst of short tasks needs few threads.
 */
final class Workers implements Executor {
  private static final long IDLE_SECONDS = 10;

  private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();
  private final AtomicBoolean isOneCalled = new AtomicBoolean();
  private final ThreadPoolExecutor pool =
      new ThreadPoolExecutor(
          0,
          Integer.MAX_VALUE,
          IDLE_SECONDS,
          TimeUnit.SECONDS,
          new SynchronousQueue<>(),
          task -> daemon("kunci-worker", task));

  static Thread daemon(String name, Runnable task) {
    Thread thread = new Thread(null, task, name, 0, /* inheritThreadLocals= */ false);
    thread.setDaemon(true);
    return thread;
  }

  /** The logger is looked up at each use, so that a client which logs nothing starts no logging. */
  static System.Logger logger() {
    return System.getLogger("kunci.client");
  }

  @Override
  public void execute(Runnable task) {
    tasks.add(task);
    callOne();
  }

  void warn(String message) {
    execute(() -> logger().log(Level.WARNING, message));
  }

  /** Lets each thread end as soon as it is idle. Later tasks still run. */
  void retire() {
    pool.setKeepAliveTime(0, TimeUnit.SECONDS);
  }

  private void callOne() {
    if (!tasks.isEmpty() && isOneCalled.compareAndSet(false, true)) {
      try {
        pool.execute(this::work);
      } catch (OutOfMemoryError noThread) {
        // The system has no thread left. The task waits for a busy worker or the next call.
        isOneCalled.set(false);
      }
    }
  }

  private void work() {
    isOneCalled.set(false);
    for (Runnable task = tasks.poll(); task != null; task = tasks.poll()) {
      callOne();
      try {
        task.run();
      } catch (RuntimeException e) {
        logger().log(Level.WARNING, "a callback has failed", e);
      }
      // An interrupt that one callback leaves must not reach the next.
      Thread.interrupted();
    }
  }
}
