package kunci.client;

import java.lang.ref.ReferenceQueue;
import java.lang.ref.WeakReference;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableSet;
import java.util.Objects;
import java.util.OptionalLong;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Consumer;

/**
 * Keeps all locks of a client, on the loop: it sends the renewals that the {@link Renewer} names,
 * publishes what becomes of them, and releases.
 */
final class Keeper {
  /** Timers stand still during a suspend, so the clock is read this often while a lock is held. */
  private static final long TICK = 250 * Nanos.MILLI;

  private final Core core;
  private final Renewer renewer = new Renewer();
  private final Map<Long, Kept> kept = new HashMap<>();
  private final NavigableSet<Kept> bounded =
      new TreeSet<>(
          Comparator.<Kept>comparingLong(lock -> lock.holding.endsAt)
              .thenComparingLong(lock -> lock.holding.key));
  private final ReferenceQueue<HeldLock> garbage = new ReferenceQueue<>();
  private final Runnable look = this::look;
  private final Loop.Timer alarm;
  private long lastKey;

  /**
   * A lock that is renewed. The reference shows when the program has dropped it, without the thread
   * that a Cleaner would leave.
   */
  private static final class Kept extends WeakReference<HeldLock> {
    final Holding holding;
    final List<Round> renewals = new ArrayList<>();
    Bounds bounds;

    Kept(HeldLock lock, ReferenceQueue<HeldLock> garbage) {
      super(lock, garbage);
      holding = lock.holding;
    }
  }

  Keeper(Core core) {
    this.core = core;
    alarm = core.loop.timer(look);
  }

  HeldLock keep(Choices.Wanted wanted, Answer.Granted grant, Renewal.Renewed time) {
    long key = ++lastKey;
    Facts facts =
        renewer.keep(
            key, wanted.timing(), time, ThreadLocalRandom.current().nextInt(Lease.JITTER_MAX + 1));
    HeldLock lock = new HeldLock(core, new Holding(key, wanted, grant, core.clock, facts));
    lock.holding.noteQueue(time);
    kept.put(key, new Kept(lock, garbage));
    publish(new Renewer.Change(key, facts));
    wake();
    return lock;
  }

  void release(Holding holding, long close, CompletableFuture<Void> done) {
    forget(holding);
    Releases.release(core, new Request.Release(holding.resource, holding.leaseId, close), done);
  }

  /** See {@link HeldLock#keepBetween}. */
  void bound(Holding holding, long atLeast, long atMost, CompletableFuture<Void> done) {
    holding.checkNotLost();
    Kept lock = kept.get(holding.key);
    long now = core.clock.now();
    // An earlier upper bound may have cut the lease so short that the next renewal is too late.
    boolean needsRenewal = atLeast > holding.remaining() || now + atMost > holding.endsAt;
    bounded.remove(lock);
    holding.endsAt = now + atMost;
    lock.bounds = new Bounds(holding.timing, now + atLeast, holding.endsAt);
    bounded.add(lock);
    wake();
    if (!needsRenewal) {
      done.complete(null);
      return;
    }
    Insisting.ask(
        core,
        renewalOf(lock),
        done,
        first -> {
          if (lock.bounds.learnFrom(first.answer())) {
            Insisting.ask(core, renewalOf(lock), done, second -> extended(holding, second, done));
          } else {
            extended(holding, first, done);
          }
        });
  }

  /** A server reported, unasked, that a lease has ended. */
  void ended(Answer.Ended ended) {
    kept.values().stream()
        .map(lock -> lock.holding)
        .filter(
            holding ->
                holding.token == ended.token() && holding.resources.contains(ended.resource()))
        .toList()
        .forEach(holding -> toldLate(holding, new Renewal.Ended(ended.how())));
  }

  void wake() {
    core.loop.atEndOfTurn(look);
  }

  boolean isEmpty() {
    return kept.isEmpty();
  }

  /** Counts every lock as lost, because the loop has ended. */
  void giveUp() {
    renewer.giveUp().forEach(this::publish);
  }

  private void look() {
    long now = core.clock.now();
    while (!bounded.isEmpty() && bounded.first().holding.endsAt <= now) {
      endAtBound(bounded.first().holding);
    }
    Renewer.Due due = renewer.due(now);
    due.changed().forEach(this::publish);
    due.renew().stream().map(kept::get).filter(Objects::nonNull).forEach(this::renew);
    while (garbage.poll() instanceof Kept lock) {
      if (lock.bounds == null && lock.holding.loss() == null) {
        core.workers.warn(
            "the lock on "
                + lock.holding.resource
                + " was dropped without a release, and stays held: use try-with-resources");
      }
    }
    long nextBound = bounded.isEmpty() ? Long.MAX_VALUE : bounded.first().holding.endsAt;
    renewer
        .wakeAt()
        .ifPresentOrElse(
            at -> alarm.ringAfter(Math.min(Math.min(at, nextBound) - now, TICK)), alarm::cancel);
  }

  private void endAtBound(Holding holding) {
    holding.lose(Loss.HOLD_LIMIT);
    release(holding, 0, core.track(new CompletableFuture<>()));
  }

  private void renew(Kept lock) {
    Round round =
        new Round(
            core,
            renewalOf(lock),
            lock.holding.timing.answerWithin(),
            new Consumer<>() {
              private boolean isLate;

              @Override
              public void accept(Outcome outcome) {
                if (lock.bounds != null && outcome instanceof Outcome.Decided decided) {
                  lock.bounds.learnFrom(decided.answer());
                }
                Renewal renewal = Renewal.of(outcome, core.links.count());
                if (isLate) {
                  toldLate(lock.holding, renewal);
                } else {
                  told(lock.holding, renewal);
                }
                isLate = true;
              }
            });
    lock.renewals.removeIf(earlier -> !earlier.awaitsAnswer());
    lock.renewals.add(round);
    round.tryNext();
  }

  private Request renewalOf(Kept lock) {
    OptionalLong ttl =
        lock.bounds == null
            ? OptionalLong.empty()
            : OptionalLong.of(lock.bounds.ttlAt(core.clock.now()));
    return new Request.Renew(lock.holding.resource, lock.holding.leaseId, ttl);
  }

  private void extended(Holding holding, Outcome.Decided decided, CompletableFuture<Void> done) {
    toldLate(holding, Renewal.of(decided, core.links.count()));
    Loss loss = holding.loss();
    if (loss != null) {
      done.completeExceptionally(new LockLostException(holding.resource, loss));
    } else if (decided.answer() instanceof Answer.Renewed) {
      done.complete(null);
    } else {
      done.completeExceptionally(Errors.of(decided.answer()));
    }
  }

  private void told(Holding holding, Renewal renewal) {
    holding.noteQueue(renewal);
    renewer.told(holding.key, renewal, core.clock.now()).ifPresent(this::publish);
    wake();
  }

  private void toldLate(Holding holding, Renewal renewal) {
    holding.noteQueue(renewal);
    renewer.toldLate(holding.key, renewal, core.clock.now()).ifPresent(this::publish);
    wake();
  }

  private void publish(Renewer.Change change) {
    Kept lock = kept.get(change.key());
    if (lock == null) {
      return;
    }
    Holding holding = lock.holding;
    // A deadline that has passed is the reason, even if the server's word is read before the tick.
    if (holding.loss() == null) {
      holding.publish(change.facts());
    }
    Loss loss = holding.loss();
    boolean isBeingGivenUp =
        (loss == Loss.RELEASED || loss == Loss.TRANSFERRED) && change.facts().lost() == null;
    if (loss == null || isBeingGivenUp) {
      return;
    }
    if (core.clock.now() >= holding.endsAt) {
      endAtBound(holding);
    } else {
      core.workers.warn("the lock on " + holding.resource + " is lost: " + loss.words);
      forget(holding);
    }
  }

  /** Stops renewing a lease. */
  void forget(Holding holding) {
    Kept lock = kept.remove(holding.key);
    if (lock != null) {
      renewer.forget(holding.key);
      bounded.remove(lock);
      lock.renewals.forEach(Round::cancel);
      wake();
      core.stopWhenDone();
    }
  }
}
