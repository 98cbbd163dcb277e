package kunci.client;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Lets the threads of one {@link ThreadLocks} take turns at each resource, so that only one of them
 * waits at the server.
 */
final class Turns {
  private final Map<String, Turn> inUse = new ConcurrentHashMap<>();

  static final class Turn {
    final ReentrantLock local = new ReentrantLock(/* fair= */ true);

    /** The lock of the thread that has {@link #local}, or null. */
    HeldLock held;

    /** The holds and waits. It changes only inside the map's atomic operations. */
    private int uses;
  }

  Turn enter(String resource) {
    return inUse.compute(
        resource,
        (key, known) -> {
          Turn turn = known == null ? new Turn() : known;
          turn.uses++;
          return turn;
        });
  }

  void leave(String resource) {
    inUse.computeIfPresent(resource, (key, turn) -> --turn.uses == 0 ? null : turn);
  }

  Turn ofCurrentThread(String resource) {
    Turn turn = inUse.get(resource);
    if (turn == null || !turn.local.isHeldByCurrentThread()) {
      throw new IllegalMonitorStateException("this thread doesn't hold the lock on " + resource);
    }
    return turn;
  }

  int size() {
    return inUse.size();
  }
}
