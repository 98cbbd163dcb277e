package kunci.client;

import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;

/**
 * Acquires several locks one after another under one deadline, and keeps all or none. It runs on
 * the loop.
 */
final class OrderedAcquisition {
  private final Core core;
  private final List<Choices.Wanted> wanted;
  private final Wait wait;
  private final CompletableFuture<HeldLocks> result;
  private final long beganAt;
  private final List<HeldLock> held = new ArrayList<>();
  private CompletableFuture<HeldLock> next = new CompletableFuture<>();
  private boolean isOver;

  OrderedAcquisition(
      Core core, List<Choices.Wanted> wanted, Wait wait, CompletableFuture<HeldLocks> result) {
    this.core = core;
    this.wanted = wanted;
    this.wait = wait;
    this.result = result;
    beganAt = core.clock.now();
  }

  void begin() {
    proceed(0);
    core.trackAcquire(result, () -> fail(new CancellationException()));
  }

  private void proceed(long waited) {
    if (held.size() == wanted.size()) {
      handOut();
    } else {
      wait.after(waited).ifPresentOrElse(this::acquireNext, () -> fail(Errors.timedOut()));
    }
  }

  private void acquireNext(Wait left) {
    next = new CompletableFuture<>();
    next.whenComplete(
        (lock, error) -> {
          if (error == null) {
            acquired(lock);
          } else {
            fail(error);
          }
        });
    new Acquisition(core, wanted.get(held.size()), left, next).begin();
  }

  private void acquired(HeldLock lock) {
    held.add(lock);
    // Ending the listener with the acquire lets locks that the program drops become garbage.
    CompletableFuture.anyOf(lock.holding.lost, result)
        .thenRun(() -> core.loop.offer(this::failIfLost));
    proceed(core.clock.now() - beganAt);
  }

  private void failIfLost() {
    for (Iterator<HeldLock> locks = held.iterator(); !isOver && locks.hasNext(); ) {
      HeldLock lock = locks.next();
      lock.loss()
          .ifPresent(
              loss -> fail(new LockLostException(lock.resource(), loss, Certainty.NOT_APPLIED)));
    }
  }

  private void handOut() {
    failIfLost();
    if (!isOver) {
      isOver = true;
      HeldLocks locks = new HeldLocks(held);
      if (!result.complete(locks)) {
        locks.giveBack();
      }
    }
  }

  private void fail(Throwable error) {
    if (!isOver) {
      isOver = true;
      next.cancel(false);
      new HeldLocks(held).giveBack().thenRun(() -> result.completeExceptionally(error));
    }
  }
}
