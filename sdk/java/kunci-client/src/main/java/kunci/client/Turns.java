package kunci.client;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Lets the threads of one {@link ThreadLocks} take turns at each resource, so that only one of them
 * waits at the server.
 */
final class Turns {
  private final Map<Key, Turn> inUse = new ConcurrentHashMap<>();

  /** The thread is null for the turn that all threads share. */
  private record Key(String resource, Thread thread) {}

  static final class Turn {
    final ReentrantLock local = new ReentrantLock(/* fair= */ true);

    /** The lock of the thread that has {@link #local}, or null. */
    HeldLock held;

    /** The holds and waits. It changes only inside the map's atomic operations. */
    private int uses;

    private final Key key;

    private Turn(Key key) {
      this.key = key;
    }
  }

  /**
   * A thread whose transaction keeps the lease gets a turn of its own, because the thread that has
   * the shared one may be waiting for that transaction.
   */
  Turn enter(String resource, boolean hasLease) {
    var own = new Key(resource, Thread.currentThread());
    return inUse.compute(
        hasLease || inUse.containsKey(own) ? own : new Key(resource, null),
        (key, known) -> {
          Turn turn = known == null ? new Turn(key) : known;
          turn.uses++;
          return turn;
        });
  }

  void leave(Turn left) {
    inUse.computeIfPresent(left.key, (key, turn) -> --turn.uses == 0 ? null : turn);
  }

  Turn ofCurrentThread(String resource) {
    Turn own = inUse.get(new Key(resource, Thread.currentThread()));
    Turn turn = own != null ? own : inUse.get(new Key(resource, null));
    if (turn == null || !turn.local.isHeldByCurrentThread()) {
      throw new IllegalMonitorStateException("this thread doesn't hold the lock on " + resource);
    }
    return turn;
  }

  int size() {
    return inUse.size();
  }
}
