package kunci.client;

import java.time.Duration;
import java.util.Optional;

/**
 * Whether a resource is held, and by whom, at the moment of a server's answer.
 *
 * @param holder the holder, or nothing when the resource is free
 * @param lockDelay how long a lock-delay still keeps the resource closed; zero without one
 * @param queueLength how many requests wait
 */
public record Status(Optional<Holder> holder, Duration lockDelay, long queueLength) {
  /** Tells whether somebody holds the resource. */
  public boolean isHeld() {
    return holder.isPresent();
  }
}
