package kunci.client;

import java.util.Optional;

/**
 * A resource as others see it.
 *
 * @param resource its name
 * @param status who holds it, and how many wait
 * @param metadata the oldest holder's {@link LockRequest#metadata}, unless that is empty
 */
public record LockInfo(String resource, Status status, Optional<String> metadata) {}
