package kunci.client;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** Calls a program's {@link Hooks}, never on the loop. Any thread may use it. */
final class HookCalls {
  private final Core core;

  /** Null without hooks. */
  private final Hooks hooks;

  HookCalls(Core core, Hooks hooks) {
    this.core = core;
    this.hooks = hooks;
  }

  /**
   * Starts an acquire, and reports its outcome before the caller gets it.
   *
   * @param unwanted gets the lock if the caller has cancelled
   */
  CompletableFuture<HeldLock> around(
      List<String> resources,
      Consumer<HeldLock> unwanted,
      Supplier<CompletableFuture<HeldLock>> acquire) {
    if (hooks == null) {
      return acquire.get();
    }
    long beganAt = core.clock.now();
    String resource = resources.stream().min(Names.BY_BYTES).orElse("");
    CompletableFuture<HeldLock> inner = acquire.get();
    CompletableFuture<HeldLock> outer = Futures.cancelling(inner);
    inner.whenCompleteAsync(
        (lock, error) -> {
          call(() -> hooks.onAcquire(resource, since(beganAt), Optional.ofNullable(error)));
          if (error != null) {
            outer.completeExceptionally(error);
            return;
          }
          follow(lock.holding);
          if (!outer.complete(lock)) {
            unwanted.accept(lock);
          }
        },
        core.workers);
    return outer;
  }

  /** Reports the end of a lock when it comes. */
  private void follow(Holding holding) {
    long heldAt = core.clock.now();
    holding.lost.thenAccept(end -> ended(holding, since(heldAt), end));
  }

  private void ended(Holding holding, Duration held, Optional<Loss> end) {
    Optional<Loss> loss = end.filter(how -> how != Loss.TRANSFERRED || !holding.isPassedOn);
    Runnable report =
        () -> {
          loss.ifPresent(reason -> call(() -> hooks.onLoss(holding.resource, reason)));
          call(() -> hooks.onRelease(holding.resource, held));
        };
    // A program may exit right after a release. But no hook may delay the news of a loss.
    if (loss.isEmpty() && !core.loop.isCurrent()) {
      report.run();
    } else {
      core.workers.execute(report);
    }
  }

  private Duration since(long start) {
    return Duration.ofNanos(core.clock.now() - start);
  }

  private static void call(Runnable hook) {
    try {
      hook.run();
    } catch (Throwable e) {
      Workers.logger().log(Level.WARNING, "a hook has failed", e);
    }
  }
}
