package kunci.client;

/** The effect of each event on one lease of the {@link Renewer}. */
final class Lease {
  static final int JITTER_MAX = 1_000;

  final long key;
  final Timing timing;
  final Schedule.Entry renewal = new Schedule.Entry(this);
  final Schedule.Entry turn = new Schedule.Entry(this);
  Facts facts;
  long renewAt;
  boolean isOnItsWay;

  private final long renewEvery;
  private long failedInARow;
  private boolean isDoubted;

  /** The jitter makes renewals up to a tenth earlier, so that leases which began together part. */
  Lease(long key, Timing timing, Renewal.Renewed grant, int jitter) {
    this.key = key;
    this.timing = timing;
    renewEvery = timing.renewEvery() - timing.renewEvery() / 10_000 * Math.min(jitter, JITTER_MAX);
    long deadline = timing.deadline(grant.sentAt(), grant.remaining());
    long doubtAt =
        grant.isFinal() ? deadline : Math.min(grant.sentAt() + timing.doubtAfter(), deadline);
    facts = new Facts(deadline, doubtAt, false, grant.isFinal(), null);
    // A repeated grant has less than its TTL left, and is renewed sooner.
    renewAt = grant.sentAt() + Math.min(renewEvery, grant.remaining() / 3);
  }

  boolean hasFailed() {
    return failedInARow > 0;
  }

  /** When the state changes by time alone. */
  long turnsAt() {
    return isDoubted ? facts.deadline() : facts.doubtAt();
  }

  void timePassed(long now) {
    isDoubted = true;
    Loss loss = facts.lossAt(now);
    facts = loss == null ? facts.failing() : facts.lostBy(loss);
  }

  /** Notes the result of the try that was on its way. */
  void told(Renewal renewal, long now) {
    isOnItsWay = false;
    if (renewal instanceof Renewal.NoAnswer failure) {
      renewAt = countFailure(failure.connections()) ? now + timing.retryAfter() : now;
    } else if (renewal instanceof Renewal.Refused failure) {
      countFailure(failure.connections());
      renewAt = now + timing.retryAfter();
    } else {
      answered(renewal, now);
    }
  }

  /** Notes the answer to any try. After the deadline, none brings the lease back. */
  void answered(Renewal renewal, long now) {
    if (renewal instanceof Renewal.Ended ended) {
      facts = facts.lostBy(ended.how());
    } else if (renewal instanceof Renewal.Renewed renewed) {
      if (now >= facts.deadline()) {
        timePassed(now);
      } else {
        extend(renewed);
      }
    }
  }

  /** Returns whether every connection has failed once more. */
  private boolean countFailure(int connections) {
    boolean isRound = ++failedInARow % Math.max(connections, 1) == 0;
    if (isRound && !facts.isFinal()) {
      facts = facts.failing();
    }
    return isRound;
  }

  private void extend(Renewal.Renewed renewed) {
    // The server never shortens a lease, so the later of two deadlines is right.
    long deadline =
        Math.max(facts.deadline(), timing.deadline(renewed.sentAt(), renewed.remaining()));
    boolean isFinal = renewed.isFinal() || (facts.isFinal() && deadline == facts.deadline());
    long earliestDoubt = facts.isFinal() ? Long.MIN_VALUE : facts.doubtAt();
    long doubtAt = Nanos.clamp(renewed.sentAt() + timing.doubtAfter(), earliestDoubt, deadline);
    facts = new Facts(deadline, isFinal ? deadline : doubtAt, false, isFinal, null);
    renewAt = Math.max(renewAt, renewed.sentAt() + renewEvery);
    failedInARow = 0;
    isDoubted = false;
  }
}
