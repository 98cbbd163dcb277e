package kunci.client;

import java.time.Duration;

/**
 * The holder of a resource, as others see it.
 *
 * @param owner the name that it gave
 * @param token its lease's own token, as {@link HeldLock#grantToken} returns it
 * @param remaining how long the lease lasts if it isn't renewed
 * @param heldFor how long ago it was granted
 */
public record Holder(String owner, long token, Duration remaining, Duration heldFor) {}
