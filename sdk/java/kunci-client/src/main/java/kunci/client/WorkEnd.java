package kunci.client;

import java.util.ArrayDeque;
import java.util.Collection;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * Delays the end of a lock until the future that its body has returned completes.
 *
 * <p>The caller gets the body's own future, and may see its result before this class does. So each
 * acquire, status, close and exit of the process first waits for the releases that are due.
 */
final class WorkEnd {
  private static final Map<String, List<WorkEnd>> BY_RESOURCE = new ConcurrentHashMap<>();
  private static final AtomicBoolean HAS_EXIT_HOOK = new AtomicBoolean();

  private final HeldLock lock;
  private final Queue<Future<?>> futures = new ArrayDeque<>();
  private final Set<Object> seen = Collections.newSetFromMap(new IdentityHashMap<>());
  private final ReentrantLock guard = new ReentrantLock();
  private Consumer<Boolean> end;

  /** A cancellation or a timeout completes a future while its work goes on. */
  private boolean isProven = true;

  private WorkEnd(HeldLock lock) {
    this.lock = lock;
  }

  /** Adds a result to the earlier work of a lock. Null stands for no work. */
  static WorkEnd of(HeldLock lock, Object result, WorkEnd earlier) {
    var work = new WorkEnd(lock);
    work.take(CompletableFuture.completedFuture(result));
    if (work.next(null) == null && work.isProven) {
      return earlier;
    }
    if (earlier != null) {
      work.futures.addAll(earlier.futures);
      work.isProven &= earlier.isProven;
    }
    return work;
  }

  /** Starts the due releases of some resources, or of all for null. Completes after them. */
  static CompletableFuture<Void> releasesDue(Collection<String> resources) {
    return CompletableFuture.allOf(
        (resources == null ? BY_RESOURCE.keySet() : resources)
            .stream()
                .flatMap(resource -> BY_RESOURCE.getOrDefault(resource, List.of()).stream())
                // A hook runs inside the release, and must not wait for it.
                .filter(work -> !work.guard.isHeldByCurrentThread() && work.look(null) == null)
                .map(work -> work.lock.released.exceptionally(error -> null))
                .toArray(CompletableFuture<?>[]::new));
  }

  /** Calls {@code end} after the futures, with whether they prove the end of the work. */
  void then(Consumer<Boolean> end) {
    this.end = end;
    for (String resource : lock.resources()) {
      BY_RESOURCE.merge(
          resource, List.of(this), (a, b) -> Stream.concat(a.stream(), b.stream()).toList());
      lock.released.whenComplete((none, error) -> BY_RESOURCE.compute(resource, this::without));
    }
    try {
      if (!HAS_EXIT_HOOK.getAndSet(true)) {
        Runtime.getRuntime().addShutdownHook(Workers.daemon("kunci-exit", WorkEnd::awaitReleases));
      }
    } catch (IllegalStateException isExiting) {
      // The process ends before the future does, so the lease expires.
    }
    follow(null);
  }

  /** Whether the futures have completed, in a way that proves the end of the work. */
  boolean hasEnded() {
    guard.lock();
    try {
      return next(null) == null && isProven;
    } finally {
      guard.unlock();
    }
  }

  private static boolean isFuture(Object value) {
    return value instanceof Future || value instanceof CompletionStage;
  }

  private static void awaitReleases() {
    releasesDue(null).join();
  }

  private List<WorkEnd> without(String resource, List<WorkEnd> all) {
    return all.size() == 1 ? null : all.stream().filter(work -> work != this).toList();
  }

  private void follow(Future<?> awaited) {
    Future<?> next = look(awaited);
    if (next instanceof CompletionStage<?> stage) {
      stage.whenComplete((value, error) -> follow(next));
    } else if (next != null) {
      lock.core.workers.execute(
          () -> {
            new WorkEnd(lock).take(next);
            follow(next);
          });
    }
  }

  /** Returns an unfinished future, or else ends the lock. Any thread may call this. */
  private Future<?> look(Future<?> awaited) {
    guard.lock();
    try {
      Future<?> next = next(awaited);
      if (next == null) {
        end.accept(isProven);
      }
      return next;
    } finally {
      guard.unlock();
    }
  }

  private Future<?> next(Future<?> awaited) {
    while (!futures.isEmpty() && (futures.peek() == awaited || futures.peek().isDone())) {
      take(futures.remove());
    }
    return futures.peek();
  }

  /**
   * Waits for a future, and notes how it has ended. If its value is another future, the work goes
   * on in that one. Such futures may form a circle.
   */
  private void take(Future<?> future) {
    try {
      Object value = Futures.getUninterruptibly(future);
      if (isFuture(value) && seen.add(value)) {
        futures.add(Futures.of(value));
      }
    } catch (ExecutionException e) {
      isProven &=
          Scope.causesOf(e)
              .noneMatch(
                  it -> it instanceof CancellationException || it instanceof TimeoutException);
    } catch (RuntimeException | Error cancelledOrBroken) {
      isProven = false;
    }
  }
}
