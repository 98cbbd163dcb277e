package kunci.client;

import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.locks.Lock;

/**
 * Makes a {@link Lock} for each name. Share one instance: a thread can only reenter the locks that
 * it has from the same one.
 *
 * <p>It remembers a name only while a thread holds it or waits for it.
 */
public final class ThreadLocks {
  private final Client client;
  private final String prefix;
  private final Duration ttl;
  final Turns turns = new Turns();

  /** Uses each name as the resource, with a TTL of 30 s. */
  public ThreadLocks(Client client) {
    this(client, "", Choices.DEFAULT.ttl());
  }

  /**
   * Makes locks with other options.
   *
   * @param client the client, which the caller closes
   * @param prefix what comes before a name in its resource, such as {@code orders/}
   * @param ttl the longest time that others wait for a holder that died
   */
  public ThreadLocks(Client client, String prefix, Duration ttl) {
    this.client = Objects.requireNonNull(client, "client");
    this.prefix = Objects.requireNonNull(prefix, "prefix");
    this.ttl = Objects.requireNonNull(ttl, "ttl");
  }

  /** Returns the lock for a name. All objects that it returns for one name are the same lock. */
  public ThreadLock get(String name) {
    String resource = prefix + Objects.requireNonNull(name, "name");
    return new ThreadLock(turns, resource, client.lock(resource).ttl(ttl));
  }
}
