package kunci.client;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.Consumer;

/**
 * Decides when to renew which lease, and knows the state of each.
 *
 * <p>It reads no clock and sends nothing: callers pass the time in, and get the renewals and
 * changes back. {@code tests/vectors/renewer.txt} has its rules.
 */
final class Renewer {
  /** The most renewals under way at once. A connection carries 4,096 requests. */
  static final int ON_THEIR_WAY_MAX = 1_024;

  /** Renewals that are due within this time are sent together. */
  private static final long TOGETHER_MAX = 250 * Nanos.MILLI;

  private static final Comparator<Lease> BY_DEADLINE =
      Comparator.<Lease>comparingLong(lease -> lease.facts.deadline())
          .thenComparingLong(lease -> lease.key);

  private final Map<Long, Lease> leases = new HashMap<>();
  private final Schedule renewals = new Schedule();
  private final Schedule turns = new Schedule();
  private int onTheirWay;

  record Change(long key, Facts facts) {}

  /**
   * The leases to renew, in order, each to be answered with {@link #told}; and those with new
   * facts.
   */
  record Due(List<Long> renew, List<Change> changed) {}

  /** Replaces any lease that has this key. */
  Facts keep(long key, Timing timing, Renewal.Renewed grant, int jitter) {
    take(key);
    Lease lease = new Lease(key, timing, grant, jitter);
    leases.put(key, lease);
    plan(lease);
    return lease.facts;
  }

  void forget(long key) {
    take(key);
  }

  /** When to ask {@link #due} again. */
  OptionalLong wakeAt() {
    if (turns.isEmpty()) {
      return OptionalLong.empty();
    }
    long turn = turns.firstAt();
    return OptionalLong.of(mayRenew() ? Math.min(turn, renewals.firstAt()) : turn);
  }

  Due due(long now) {
    Due due = new Due(new ArrayList<>(), new ArrayList<>());
    while (turns.firstAt() <= now) {
      change(turns.first().key, lease -> lease.timePassed(now)).ifPresent(due.changed::add);
    }
    for (Lease ready : near(now)) {
      ready.isOnItsWay = true;
      onTheirWay++;
      renewals.remove(ready.renewal);
      due.renew.add(ready.key);
    }
    return due;
  }

  Optional<Change> told(long key, Renewal renewal, long now) {
    return change(
        key,
        lease -> {
          if (lease.isOnItsWay) {
            onTheirWay--;
            lease.told(renewal, now);
          }
        });
  }

  /**
   * Notes an answer to a try that counted as failed, or a server's report that a lease has ended.
   */
  Optional<Change> toldLate(long key, Renewal renewal, long now) {
    return change(key, lease -> lease.answered(renewal, now));
  }

  /** Ends the pauses after failed renewals. */
  void hurry(long now) {
    for (Lease lease : renewals.upTo(Long.MAX_VALUE)) {
      if (lease.hasFailed()) {
        renewBy(lease.key, now);
      }
    }
  }

  void renewBy(long key, long time) {
    change(key, lease -> lease.renewAt = Math.min(lease.renewAt, time));
  }

  /** Counts every lease as lost, because none is renewed any more. */
  List<Change> giveUp() {
    return List.copyOf(leases.keySet()).stream()
        .map(key -> new Change(key, take(key).facts.lostBy(Loss.CLIENT_GONE)))
        .toList();
  }

  private boolean mayRenew() {
    return !renewals.isEmpty() && onTheirWay < ON_THEIR_WAY_MAX;
  }

  /** The leases whose renewal is due now or soon, with the one that would be lost next first. */
  private List<Lease> near(long now) {
    if (!mayRenew() || renewals.firstAt() > now) {
      return List.of();
    }
    List<Lease> near = renewals.upTo(now + TOGETHER_MAX);
    near.removeIf(lease -> lease.renewAt - now > lease.timing.renewEvery() / 20);
    near.sort(BY_DEADLINE);
    return near.subList(0, Math.min(near.size(), ON_THEIR_WAY_MAX - onTheirWay));
  }

  private Optional<Change> change(long key, Consumer<Lease> event) {
    Lease lease = leases.get(key);
    if (lease == null) {
      return Optional.empty();
    }
    Facts before = lease.facts;
    event.accept(lease);
    if (lease.facts.lost() == null) {
      plan(lease);
    } else {
      take(key);
    }
    return lease.facts.equals(before)
        ? Optional.empty()
        : Optional.of(new Change(key, lease.facts));
  }

  private Lease take(long key) {
    Lease lease = leases.remove(key);
    if (lease != null) {
      renewals.remove(lease.renewal);
      turns.remove(lease.turn);
      onTheirWay -= lease.isOnItsWay ? 1 : 0;
    }
    return lease;
  }

  private void plan(Lease lease) {
    if (!lease.isOnItsWay) {
      renewals.set(lease.renewal, lease.renewAt);
    }
    turns.set(lease.turn, lease.turnsAt());
  }
}
