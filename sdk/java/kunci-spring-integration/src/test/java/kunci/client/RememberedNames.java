package kunci.client;

/** Lets a test of another package look for a leak in {@link ThreadLocks}. */
public final class RememberedNames {
  private RememberedNames() {}

  public static int count(ThreadLocks locks) {
    return locks.turns.size();
  }
}
