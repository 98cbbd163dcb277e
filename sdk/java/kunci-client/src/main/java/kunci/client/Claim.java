package kunci.client;

import java.util.OptionalInt;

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
  sealed interface Start extends Claim {}

  record Every(long period, OptionalInt attempts) implements Start {
    @Override
    public String field() {
      String most = attempts.isEmpty() ? "" : " attempts=" + attempts.getAsInt();
      return " every=" + Coding.seconds(period) + most;
    }
  }

  record AtLeast(long time) implements Start {
    @Override
    public String field() {
      return " at_least=" + Coding.seconds(time);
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
