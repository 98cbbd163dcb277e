package kunci.client;

/**
 * Work under a lock that has a result.
 *
 * @param <T> its result
 * @param <E> its own checked exception
 */
@FunctionalInterface
public interface LockedFunction<T, E extends Exception> {
  /** Does the work, and ends soon after an interrupt. */
  T call(HeldLock lock) throws E, InterruptedException;
}
