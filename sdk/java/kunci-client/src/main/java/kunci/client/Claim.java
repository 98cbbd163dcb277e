package kunci.client;

import java.util.OptionalInt;
import java.util.OptionalLong;

/** The mode of an acquire, with its number of permits or the schedule of its job. */
sealed interface Claim {
  Claim EXCLUSIVE = new Exclusive();
  Claim SHARED = new Shared();

  /** What it adds to the line of an acquire. */
  String field();

  default void check() {}

  default boolean isExclusive() {
    return this instanceof Exclusive || this instanceof Start;
  }

  /** An exclusive claim that starts a job. */
  record Start(JobSchedule schedule, OptionalInt attempts, OptionalLong retryAfter, boolean isAgain)
      implements Claim {
    @Override
    public String field() {
      String most = attempts.isEmpty() ? "" : " attempts=" + attempts.getAsInt();
      String pause =
          retryAfter.isEmpty() ? "" : " retry_after=" + Coding.seconds(retryAfter.getAsLong());
      return schedule.field() + most + pause + (isAgain ? " again=true" : "");
    }

    /** Whether this start is skipped after a success under that claim. */
    boolean isSkippedAfter(Claim success) {
      return !isAgain
          && success instanceof Start earlier
          && (schedule.equals(earlier.schedule) || (hasOnlyTime() && earlier.hasOnlyTime()));
    }

    /** Whether it may use a failed run's grant, of which the server counts and pauses no repeat. */
    boolean mayReuseGrant() {
      return hasOnlyTime() && attempts.isEmpty() && retryAfter.orElse(0) == 0;
    }

    private boolean hasOnlyTime() {
      return schedule instanceof JobSchedule.AtLeast;
    }
  }

  record Exclusive() implements Claim {
    @Override
    public String field() {
      return "";
    }
  }

  /** Exclusive locks on so many members of a pool. */
  record Any(int count) implements Claim {
    @Override
    public String field() {
      return " any=" + count;
    }
  }

  record Shared() implements Claim {
    @Override
    public String field() {
      return " mode=shared";
    }
  }

  record Permits(int count, int total) implements Claim {
    private static final int TOTAL_MAX = 1_000_000;

    @Override
    public String field() {
      return " permits=" + count + "/" + total;
    }

    @Override
    public void check() {
      if (count < 1 || count > total || total > TOTAL_MAX) {
        throw Errors.invalid(
            "%s of %s permits can't be granted: expected 1 to the total, and a total of at most %s"
                .formatted(count, total, TOTAL_MAX));
      }
    }
  }
}
