package kunci.client;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CancellationException;

/**
 * Callbacks for metrics and traces; see {@link Client.Builder#hooks}. Override the ones you need.
 *
 * <p>Hooks must be quick, because an acquire and a release wait for theirs. They run on various
 * threads, also at the same time, but never on the one that renews. What they throw is logged. A
 * lock on several resources is reported under the first by name.
 */
public interface Hooks {
  /**
   * Called once for each acquire, try and {@link Client#adopt}.
   *
   * @param error nothing for a grant; a {@link KunciException} if the request failed or the lock
   *     wasn't free; a {@link CancellationException} if the caller gave up
   */
  default void onAcquire(String resource, Duration waited, Optional<Throwable> error) {}

  /** Called once for each lock, when it is released, transferred or lost. */
  default void onRelease(String resource, Duration held) {}

  /**
   * Called before {@link #onRelease} when a lock ends other than by its own release or transfer.
   */
  default void onLoss(String resource, Loss reason) {}
}
