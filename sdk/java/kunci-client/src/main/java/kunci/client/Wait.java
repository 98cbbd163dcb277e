package kunci.client;

import java.util.Optional;

/** How long an acquire queues when the resource isn't free. */
sealed interface Wait {
  Wait TRY = new Try();
  Wait NO_LIMIT = new NoLimit();

  /** Returns the rest of the wait, unless it is over. */
  default Optional<Wait> after(long waited) {
    return Optional.of(this);
  }

  record Try() implements Wait {}

  record NoLimit() implements Wait {}

  record UpTo(long nanos) implements Wait {
    @Override
    public Optional<Wait> after(long waited) {
      long left = nanos - waited;
      return left < Nanos.MILLI ? Optional.empty() : Optional.of(new UpTo(left));
    }
  }
}
