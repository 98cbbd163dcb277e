package kunci.client;

/**
 * All that is known about a lease, from which its state at any time follows.
 *
 * @param deadline when it counts as lost
 * @param doubtAt when it becomes uncertain by time alone; the deadline while it is final
 * @param lost why it is lost, or null
 */
record Facts(long deadline, long doubtAt, boolean isFailing, boolean isFinal, Loss lost) {
  /** The facts of a lease that is lost, whatever its times were. */
  static Facts of(Loss loss) {
    return new Facts(0, 0, false, false, loss);
  }

  /** Returns why the lease is lost at that time, or null. */
  Loss lossAt(long now) {
    if (lost != null || now < deadline) {
      return lost;
    }
    return isFinal ? Loss.HOLD_LIMIT : Loss.DEADLINE;
  }

  LockState stateAt(long now) {
    if (lossAt(now) != null) {
      return LockState.LOST;
    }
    return isFailing || now >= doubtAt ? LockState.UNCERTAIN : LockState.HELD;
  }

  long remainingAt(long now) {
    return lossAt(now) == null ? deadline - now : 0;
  }

  Facts lostBy(Loss loss) {
    return new Facts(deadline, doubtAt, isFailing, isFinal, loss);
  }

  Facts failing() {
    return new Facts(deadline, doubtAt, true, isFinal, lost);
  }
}
