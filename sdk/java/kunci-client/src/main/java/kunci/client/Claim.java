package kunci.client;

/** The mode of an acquire, and its number of permits. */
sealed interface Claim {
  Claim EXCLUSIVE = new Exclusive();
  Claim SHARED = new Shared();

  /** What it adds to the line of an acquire. */
  String field();

  default void check() {}

  record Exclusive() implements Claim {
    @Override
    public String field() {
      return "";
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
