package kunci.client;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Delays the release of one lock until the transaction in which it is released has ended. Otherwise
 * the next holder could read before this one's writes are committed.
 *
 * <p>Until then the lock is <em>kept</em>, and the transaction's thread gets it again if it asks.
 * That may be in an inner transaction, so a release may wait for several. Any thread may call this
 * class, because JTA may end a transaction on another.
 */
final class TransactionEnd implements SpringTransactions.Listener {
  private static final Map<Key, List<TransactionEnd>> KEPT = new ConcurrentHashMap<>();

  private final HeldLock lock;
  private final Claim claim;
  private final long grantedAt;
  private final ReentrantLock guard = new ReentrantLock();

  /** How many calls of {@link #ended} are still to come. */
  private int awaited;

  /** The thread of the transactions, or null. */
  private Thread thread;

  /** Null unless the lock is kept. */
  private Release release;

  private record Key(Thread thread, Core core, String resource) {}

  private record Release(Closing ifHeld, Closing ifLost) {}

  private TransactionEnd(HeldLock lock) {
    this.lock = lock;
    claim = lock.holding.claim;
    grantedAt = lock.core.clock.now();
  }

  /** Returns null if the program has no transactions that the client can follow. */
  static TransactionEnd of(HeldLock lock) {
    return SpringTransactions.FOUND == null ? null : new TransactionEnd(lock);
  }

  /** Whether a lock on one of these resources is kept for this thread's transaction. */
  static boolean isKept(Core core, List<String> resources) {
    return !keptOn(core, resources).isEmpty();
  }

  /** Whether a success in this thread's transaction makes the job done for this start. */
  static boolean isDone(Core core, String job, Claim.Start start) {
    return keptOn(core, List.of(job)).stream()
        .filter(end -> end.lock.resource().equals(job))
        .anyMatch(end -> end.reportsSuccess() && start.isSkippedAfter(end.claim));
  }

  /**
   * Returns the kept lock that satisfies a request, if there is one.
   *
   * @throws KunciException when the request would wait for a lock that this thread keeps
   */
  static Optional<HeldLock> takeAgain(
      Core core, List<String> resources, Claim claim, Supplier<Wait> wait) {
    List<TransactionEnd> kept = keptOn(core, resources);
    for (TransactionEnd end : kept) {
      if (end.handOut(resources, claim)) {
        return Optional.of(end.lock);
      }
    }
    if (kept.isEmpty() || wait.get() instanceof Wait.Try) {
      return Optional.empty();
    }
    throw Errors.invalid(
        "this request would wait for the lock on "
            + kept.get(0).lock.resource()
            + ", which is kept until this thread's transaction ends: take one lock for all the"
            + " work, around the transaction");
  }

  /** Takes a release, unless no transaction has to end first. */
  boolean defers(Closing ifHeld, Closing ifLost) {
    guard.lock();
    try {
      if (release != null) {
        if (ifHeld.isDone()) {
          // The job has released its own lock, but that release hasn't been sent.
          release = new Release(ifHeld, ifLost);
        }
        return true;
      }
      if (SpringTransactions.FOUND.listen(this)) {
        awaited++;
        thread = Thread.currentThread();
      }
      if (awaited > 0) {
        release = new Release(ifHeld, ifLost);
        keys()
            .forEach(
                key ->
                    KEPT.merge(
                        key,
                        List.of(this),
                        (a, b) -> Stream.concat(a.stream(), b.stream()).toList()));
      }
      return awaited > 0;
    } finally {
      guard.unlock();
    }
  }

  @Override
  public void beforeCommit() {
    if (lock.holding.isTakenAway()) {
      lock.holding.checkNotLost();
    }
  }

  @Override
  public void rolledBack() {
    guard.lock();
    try {
      if (release != null) {
        // A job whose writes were rolled back is no more done than one that has lost its lock.
        release = new Release(release.ifLost, release.ifLost);
      }
    } finally {
      guard.unlock();
    }
  }

  @Override
  public void ended(boolean isCommitted) {
    Release due;
    guard.lock();
    try {
      if (!isCommitted) {
        rolledBack();
      }
      if (--awaited > 0 || release == null) {
        return;
      }
      due = release;
      stopKeeping();
    } finally {
      guard.unlock();
    }
    try {
      Futures.join(lock.giveBackAfterWork(due.ifHeld, due.ifLost));
    } catch (KunciException e) {
      // No caller is left to hear these, and the keeper has logged any other.
      if (e.kind() == ErrorKind.INVALID
          || e.kind() == ErrorKind.UNRECORDED
          || (e.kind() == ErrorKind.LOST && isCommitted)) {
        lock.core.workers.warn(
            "after the transaction on " + lock.resource() + ": " + e.getMessage());
      }
    }
  }

  private static List<TransactionEnd> keptOn(Core core, List<String> resources) {
    if (SpringTransactions.FOUND == null) {
      return List.of();
    }
    return resources.stream()
        .map(resource -> new Key(Thread.currentThread(), core, resource))
        .flatMap(key -> KEPT.getOrDefault(key, List.of()).stream())
        .filter(end -> end.lock.holding.loss() == null)
        .toList();
  }

  /** Withdraws the release if the lock covers the request, and would be free by now. */
  private boolean handOut(List<String> resources, Claim wanted) {
    guard.lock();
    try {
      boolean fits =
          release != null
              && Set.copyOf(resources).equals(Set.copyOf(lock.resources()))
              && covers(wanted)
              && !release.ifHeld.isDone()
              && lock.core.clock.now() - grantedAt >= release.ifHeld.afterGrant()
              && !lock.mayHaveWork();
      if (fits) {
        lock.check();
        stopKeeping();
      }
      return fits;
    } finally {
      guard.unlock();
    }
  }

  private boolean covers(Claim wanted) {
    if (wanted instanceof Claim.Start start) {
      return start.mayReuseGrant() && claim.equals(start);
    }
    return claim.equals(wanted) || claim.isExclusive();
  }

  private boolean reportsSuccess() {
    guard.lock();
    try {
      return release != null && release.ifHeld.isDone();
    } finally {
      guard.unlock();
    }
  }

  private void stopKeeping() {
    release = null;
    keys().forEach(key -> KEPT.compute(key, this::without));
  }

  private List<TransactionEnd> without(Key key, List<TransactionEnd> all) {
    return all.size() == 1 ? null : all.stream().filter(end -> end != this).toList();
  }

  private Stream<Key> keys() {
    return lock.resources().stream().map(resource -> new Key(thread, lock.core, resource));
  }
}
