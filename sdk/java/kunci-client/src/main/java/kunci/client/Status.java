package kunci.client;

import java.time.Duration;
import java.util.Optional;

/**
 * Whether a resource is held, and by whom, at the moment of a server's answer.
 *
 * @param holder the oldest holder, or nothing when the resource is free
 * @param mode that of the current leases; nothing without one, or for a mode of a later version
 * @param holders how many leases there are
 * @param permitsUsed with {@link Mode#PERMITS}, how many are taken; otherwise zero
 * @param permitsOf with {@link Mode#PERMITS}, how many there are; otherwise zero
 * @param lockDelay how long a lock-delay or a release still keeps the resource closed, or zero
 * @param isClosed whether an operator has closed the resource, so that it gives no new grants
 * @param queueLength how many requests wait
 */
public record Status(
    Optional<Holder> holder,
    Optional<Mode> mode,
    long holders,
    long permitsUsed,
    long permitsOf,
    Duration lockDelay,
    boolean isClosed,
    long queueLength) {
  /** Returns whether somebody holds the resource. */
  public boolean isHeld() {
    return holder.isPresent();
  }
}
