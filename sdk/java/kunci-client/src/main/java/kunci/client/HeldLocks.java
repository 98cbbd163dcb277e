package kunci.client;

import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.concurrent.CompletableFuture;

/** Several held locks, in the order of their names. */
public final class HeldLocks implements Iterable<HeldLock>, AutoCloseable {
  private final List<HeldLock> locks;

  HeldLocks(List<HeldLock> locks) {
    this.locks = List.copyOf(locks);
  }

  /**
   * Returns the lock on a resource.
   *
   * @throws NoSuchElementException when the request didn't name it
   */
  public HeldLock get(String resource) {
    return locks.stream()
        .filter(lock -> lock.resource().equals(resource))
        .findFirst()
        .orElseThrow(() -> new NoSuchElementException(resource + " is none of " + locks));
  }

  @Override
  public Iterator<HeldLock> iterator() {
    return locks.iterator();
  }

  /** Returns if new work may start under all locks; see {@link HeldLock#check}. */
  public void check() {
    locks.forEach(HeldLock::check);
  }

  /**
   * Returns a new future that completes at the first loss. It is cancelled when all locks are
   * released first.
   */
  public CompletableFuture<Loss> lost() {
    var first = new CompletableFuture<Loss>();
    var each = locks.stream().map(lock -> lock.lost().thenAccept(first::complete));
    CompletableFuture.allOf(each.toArray(CompletableFuture<?>[]::new))
        .whenComplete((none, error) -> first.cancel(false));
    return first;
  }

  /**
   * Releases all locks that weren't released, the last first, within 5 s. It throws the first error
   * of {@link HeldLock#release}.
   */
  public void release() {
    Futures.join(giveBack()).forEach(Futures::join);
  }

  /** Does the same as {@link #release}, but throws only what {@link HeldLock#close} throws. */
  @Override
  public void close() {
    Futures.join(giveBack()).forEach(HeldLock::throwIfLost);
  }

  @Override
  public String toString() {
    return locks.toString();
  }

  /** Starts the releases, and gives their outcomes when all have ended. */
  CompletableFuture<List<CompletableFuture<Void>>> giveBack() {
    List<CompletableFuture<Void>> releases = new ArrayList<>();
    for (int i = locks.size() - 1; i >= 0; i--) {
      if (!locks.get(i).isGivenBack()) {
        releases.add(locks.get(i).giveBack());
      }
    }
    return CompletableFuture.allOf(releases.toArray(CompletableFuture<?>[]::new))
        .handle((none, error) -> releases);
  }
}
