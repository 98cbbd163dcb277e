package kunci.client;

import java.time.Duration;
import java.util.List;
import java.util.Objects;

/**
 * A lease that nobody renews until {@link Client#adopt} gets it. Send its parts to one process, and
 * build it again there.
 *
 * @param resources the locked resources
 * @param leaseId the proof of ownership; keep it secret, as {@link #toString} does
 * @param grantToken as {@link HeldLock#grantToken}
 * @param token as {@link HeldLock#token}
 * @param ttl the TTL under which the next holder keeps the lease
 */
public record Transferred(
    List<String> resources, String leaseId, long grantToken, long token, Duration ttl) {
  /** Copies the resources. The values are checked when they are adopted. */
  public Transferred {
    resources = List.copyOf(resources);
    Objects.requireNonNull(leaseId, "leaseId");
    Objects.requireNonNull(ttl, "ttl");
  }

  @Override
  public String toString() {
    return "Transferred[resources=%s, grantToken=%s, token=%s, ttl=%s]"
        .formatted(resources, grantToken, token, ttl);
  }
}
