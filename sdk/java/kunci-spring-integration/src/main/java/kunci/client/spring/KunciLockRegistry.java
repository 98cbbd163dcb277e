package kunci.client.spring;

import java.time.Duration;
import java.util.Objects;
import kunci.client.Client;
import org.springframework.integration.support.locks.LockRegistry;

/**
 * Keeps Spring Integration's locks in kunci.
 *
 * <p>Locks are renewed for as long as they are held. The registry remembers a key only while a
 * thread holds it or waits for it, so nothing has to be expired.
 */
public final class KunciLockRegistry implements LockRegistry<KunciLock> {
  private final Client client;
  private final String prefix;
  private final Duration ttl;
  final Turns turns = new Turns();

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
    this.client = Objects.requireNonNull(client, "client");
    this.prefix = Objects.requireNonNull(prefix, "prefix");
    this.ttl = Objects.requireNonNull(ttl, "ttl");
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
    return new KunciLock(turns, prefix + name, client.lock(prefix + name).ttl(ttl));
  }
}
