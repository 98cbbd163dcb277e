package kunci.client;

/**
 * Work under a lock that has no result.
 *
 * @param <E> its own checked exception
 */
@FunctionalInterface
public interface LockedTask<E extends Exception> {
  /** Does the work, and ends soon after an interrupt. */
  void run(HeldLock lock) throws E, InterruptedException;
}
