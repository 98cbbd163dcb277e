package kunci.client.shedlock;

import java.lang.ref.WeakReference;
import java.util.Deque;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ConcurrentLinkedDeque;
import kunci.client.HeldLock;

/** The locks that one thread has taken and nobody has unlocked. Any thread may unlock. */
final class OpenLocks {
  private static final ThreadLocal<OpenLocks> OF_THREAD = ThreadLocal.withInitial(OpenLocks::new);

  /** The references are weak, because a caller may leave the end of a lock to lockAtMostFor. */
  private final Deque<WeakReference<HeldLock>> locks = new ConcurrentLinkedDeque<>();

  static OpenLocks ofCurrentThread() {
    return OF_THREAD.get();
  }

  void add(HeldLock lock) {
    locks.removeIf(known -> known.refersTo(null));
    locks.push(new WeakReference<>(lock));
  }

  void remove(HeldLock lock) {
    locks.removeIf(known -> known.refersTo(lock));
  }

  Optional<HeldLock> newest() {
    return locks.stream().map(WeakReference::get).filter(Objects::nonNull).findFirst();
  }
}
