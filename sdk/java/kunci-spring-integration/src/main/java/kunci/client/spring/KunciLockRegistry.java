package kunci.client.spring;

import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeoutException;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.ThreadLocks;
import kunci.client.internal.AdapterAccess;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.integration.util.CheckedCallable;

/**
 * Keeps Spring Integration's locks in kunci.
 *
 * <p>Locks are renewed for as long as they are held. The registry remembers a key only while a
 * thread holds it or waits for it, so nothing has to be expired. If the body of {@code
 * executeLocked} returns an unfinished future, the lease is kept until that completes. A lock that
 * is unlocked inside a transaction is kept until that has ended.
 */
public final class KunciLockRegistry implements LockRegistry<KunciLock> {
  private final String prefix;
  final ThreadLocks locks;

  /** Keeps each lock at the resource {@code prefix + key}, with a TTL of 30 s. */
  public KunciLockRegistry(Client client, String prefix) {
    this(client, prefix, Duration.ofSeconds(30));
  }

  /**
   * Makes a registry with another TTL.
   *
   * @param client the client, which the caller closes
   * @param prefix what comes before a key in its resource, such as {@code orders/}
   * @param ttl the longest time that others wait for a holder that died
   */
  public KunciLockRegistry(Client client, String prefix, Duration ttl) {
    this.prefix = prefix;
    locks = new ThreadLocks(client, prefix, ttl);
  }

  /**
   * Returns the lock for a key. All objects that this registry returns for one key are the same
   * lock.
   *
   * @throws IllegalArgumentException when the key isn't a string, because the text of other objects
   *     may differ between processes
   */
  @Override
  public KunciLock obtain(Object key) {
    if (!(Objects.requireNonNull(key, "key") instanceof String name)) {
      throw new IllegalArgumentException(
          "the key is a " + key.getClass().getName() + ": expected a String");
    }
    return new KunciLock(prefix + name, locks.get(name));
  }

  @Override
  public <T, E extends Throwable> T executeLocked(Object key, CheckedCallable<T, E> body)
      throws E, InterruptedException {
    return LockRegistry.super.executeLocked(key, heldUntilDone(key, body));
  }

  @Override
  public <T, E extends Throwable> T executeLocked(
      Object key, Duration wait, CheckedCallable<T, E> body)
      throws E, InterruptedException, TimeoutException {
    return LockRegistry.super.executeLocked(key, wait, heldUntilDone(key, body));
  }

  private <T, E extends Throwable> CheckedCallable<T, E> heldUntilDone(
      Object key, CheckedCallable<T, E> body) {
    return () -> {
      HeldLock lock = obtain(key).held();
      try {
        return AdapterAccess.get().holdUntilDone(lock, body.call());
      } catch (Exception e) {
        AdapterAccess.get().noteFailure(lock, e);
        throw e;
      }
    };
  }
}
