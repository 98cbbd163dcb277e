package kunci.client;

import java.lang.ref.ReferenceQueue;
import java.lang.ref.WeakReference;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableSet;
import java.util.OptionalLong;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Consumer;

/**
 * Keeps a client's locks in one cell, on the loop: it sends the renewals that the {@link Renewer}
 * names, publishes what becomes of them, and releases. To the renewer a {@link Session} is one
 * lease, and its locks are unknown until they are near their hold limit.
 */
final class Keeper {
  /** Timers stand still during a suspend, so the clock is read this often while a lock is held. */
  private static final long TICK = 250 * Nanos.MILLI;

  private final Cell cell;
  private final Renewer renewer = new Renewer();
  private final Map<Long, Kept> kept = new HashMap<>();
  private final Map<Long, Session> sessions = new HashMap<>();

  /** The locks by their grant tokens. A repeated request gives two locks one token. */
  private final Map<Long, List<Holding>> byToken = new HashMap<>();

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

    /** Whether its upper bound stands for the expiry of a lease in a session. */
    boolean isExpiring;

    Kept(HeldLock lock, ReferenceQueue<HeldLock> garbage) {
      super(lock, garbage);
      holding = lock.holding;
    }
  }

  Keeper(Cell cell) {
    this.cell = cell;
    alarm = cell.loop.timer(look);
  }

  long nextKey() {
    return ++lastKey;
  }

  HeldLock keep(Choices.Wanted wanted, Answer.Granted grant, Renewal.Renewed time) {
    long key = nextKey();
    Facts facts = schedule(key, wanted.timing(), time);
    HeldLock lock = add(new Holding(key, wanted, grant, null, cell.clock, facts));
    lock.holding.noteQueue(time);
    warnIfFinal(lock.holding);
    publish(new Renewer.Change(key, facts));
    return lock;
  }

  Facts keep(Session session, Renewal.Renewed time) {
    sessions.put(session.key, session);
    return schedule(session.key, session.timing, time);
  }

  /**
   * Sends keeps for a session that is past its deadline, at once and then for a TTL. No server has
   * answered that time, so no lock may get the resulting facts.
   */
  void keepLapsed(Session session) {
    long now = cell.clock.now();
    schedule(session.key, session.timing, new Renewal.Renewed(now, session.timing.ttl(), false, 0));
    renewer.renewBy(session.key, now);
  }

  HeldLock keepInSession(
      Choices.Wanted wanted, Answer.Granted grant, Session session, Facts facts) {
    return add(new Holding(nextKey(), wanted, grant, session, cell.clock, facts));
  }

  /** Gives a lock of a session its own time, and renews it at once. */
  void keepSingly(Holding holding, Renewal.Renewed time) {
    Facts facts = schedule(holding.key, holding.timing, time);
    holding.grantedLimit = facts.deadline();
    renewer.renewBy(holding.key, cell.clock.now());
    publish(new Renewer.Change(holding.key, facts));
  }

  void release(Holding holding, Closing closing, CompletableFuture<Void> done) {
    forget(holding);
    if (closing.isDone()) {
      SuccessReport.send(cell, holding.release(closing), holding.dueAt(), done);
    } else {
      Releases.release(cell, holding.release(closing), done);
    }
  }

  /**
   * Leaves the lease of a lost lock to expire, because its work may go on. A lease in a session
   * can't expire alone, so it is released when its TTL and its lock-delay have passed.
   */
  void letExpire(Holding holding) {
    Kept lock = kept.get(holding.key);
    if (lock == null || holding.session == null) {
      forget(holding);
    } else {
      long now = cell.clock.now();
      lock.isExpiring = true;
      setBounds(lock, now, now + holding.timing.ttl() + holding.lockDelay);
    }
  }

  /** See {@link HeldLock#keepBetween}. */
  void bound(Holding holding, long atLeast, long atMost, CompletableFuture<Void> done) {
    holding.checkNotLost();
    if (holding.session != null) {
      boundInSession(holding, atLeast, atMost, done);
      return;
    }
    Kept lock = kept.get(holding.key);
    long now = cell.clock.now();
    // An earlier upper bound may have cut the lease so short that the next renewal is too late.
    boolean needsRenewal = atLeast > holding.remaining() || now + atMost > holding.endsAt;
    setBounds(lock, now + atLeast, now + atMost);
    if (!needsRenewal) {
      done.complete(null);
      return;
    }
    Insisting.ask(
        cell,
        renewalOf(lock),
        done,
        first -> {
          if (lock.bounds.learnFrom(first.answer())) {
            Insisting.ask(cell, renewalOf(lock), done, second -> extended(holding, second, done));
          } else {
            extended(holding, first, done);
          }
        });
  }

  /** A server reported, unasked, that a lease has ended. */
  void ended(Answer.Ended ended) {
    for (Holding holding : List.copyOf(byToken.getOrDefault(ended.token(), List.of()))) {
      if (holding.resources.contains(ended.resource())) {
        lose(holding, ended.how());
      }
    }
  }

  void lose(Holding holding, Loss how) {
    publish(new Renewer.Change(holding.key, Facts.of(how)));
  }

  /** Repeats the failed renewals now, because there is a new leader. */
  void hurry() {
    renewer.hurry(cell.clock.now());
    wake();
  }

  void wake() {
    cell.loop.atEndOfTurn(look);
  }

  boolean isEmpty() {
    return kept.isEmpty();
  }

  /** Finishes what {@link Deadlines#loseAll} has begun, because the loop has ended. */
  void giveUp() {
    // The loop may have failed in the middle of a change, when the renewer doesn't have the lease.
    for (Kept lock : kept.values()) {
      lock.holding.completeFutures();
    }
    renewer.giveUp().forEach(this::publish);
  }

  /** Sends one try of a renewal or a keep, and adds it to the rounds that may be answered. */
  void tryOnce(Request request, Timing timing, List<Round> rounds, Consumer<Outcome> listener) {
    Round round = new Round(cell, request, timing.answerWithin(), listener);
    rounds.removeIf(earlier -> !earlier.awaitsAnswer());
    rounds.add(round);
    round.tryNext();
  }

  /** Takes the result of a try that the renewer has named, and then those of late answers. */
  Consumer<Renewal> resultsOfTry(long key) {
    return new Consumer<>() {
      private boolean isLate;

      @Override
      public void accept(Renewal renewal) {
        if (isLate) {
          toldLate(key, renewal);
        } else {
          isLate = true;
          renewer.told(key, renewal, cell.clock.now()).ifPresent(Keeper.this::publish);
          wake();
        }
      }
    };
  }

  void toldLate(long key, Renewal renewal) {
    renewer.toldLate(key, renewal, cell.clock.now()).ifPresent(this::publish);
    wake();
  }

  private Facts schedule(long key, Timing timing, Renewal.Renewed time) {
    wake();
    return renewer.keep(
        key, timing, time, ThreadLocalRandom.current().nextInt(Lease.JITTER_MAX + 1));
  }

  private HeldLock add(Holding holding) {
    HeldLock lock = new HeldLock(cell, holding);
    cell.core.deadlines.add(holding);
    kept.put(holding.key, new Kept(lock, garbage));
    byToken.computeIfAbsent(holding.token, token -> new ArrayList<>(1)).add(holding);
    return lock;
  }

  private void setBounds(Kept lock, long keptUntil, long endsAt) {
    bounded.remove(lock);
    lock.holding.endsAt = endsAt;
    lock.bounds = new Bounds(lock.holding.timing, keptUntil, endsAt);
    bounded.add(lock);
    wake();
  }

  /** Only a keep extends such a lease, by the session's TTL, and a guardian may end it any time. */
  private void boundInSession(
      Holding holding, long atLeast, long atMost, CompletableFuture<Void> done) {
    long now = cell.clock.now();
    long longest = cell.sessions.guard == null ? holding.timing.ttl() : 0;
    Runnable decide =
        () -> {
          Loss loss = holding.loss();
          if (loss != null) {
            done.completeExceptionally(new LockLostException(holding.resource, loss));
          } else if (atLeast > longest) {
            done.completeExceptionally(
                Errors.invalid(
                    "atLeast is %s: expected at most %s for a lock in this session; acquire it withoutSession()"
                        .formatted(Nanos.text(atLeast), Nanos.text(longest))));
          } else {
            setBounds(kept.get(holding.key), now + atLeast, now + atMost);
            done.complete(null);
          }
        };
    if (atLeast > holding.remaining()) {
      holding.session.keepNow(done, decide);
    } else {
      decide.run();
    }
  }

  private void look() {
    long now = cell.clock.now();
    while (!bounded.isEmpty() && bounded.first().holding.endsAt <= now) {
      endAtBound(bounded.first());
    }
    Renewer.Due due = renewer.due(now);
    due.changed().forEach(this::publish);
    for (long key : due.renew()) {
      if (sessions.containsKey(key)) {
        sessions.get(key).keep();
      } else if (kept.containsKey(key)) {
        renew(kept.get(key));
      }
    }
    while (garbage.poll() instanceof Kept lock) {
      if (lock.bounds == null && lock.holding.loss() == null) {
        cell.core.workers.warn(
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

  private void endAtBound(Kept lock) {
    Holding holding = lock.holding;
    holding.lose(Loss.HOLD_LIMIT);
    // A release would skip the lock-delay, which is the time that the work has for stopping.
    if (holding.lockDelay > 0 && !lock.isExpiring) {
      letExpire(holding);
    } else {
      release(holding, Closing.NONE, cell.core.track(new CompletableFuture<>()));
    }
  }

  private void renew(Kept lock) {
    Consumer<Renewal> results = resultsOfTry(lock.holding.key);
    tryOnce(
        renewalOf(lock),
        lock.holding.timing,
        lock.renewals,
        outcome -> {
          // A round that stayed until the next renewal would burden the garbage collector.
          lock.renewals.removeIf(round -> !round.awaitsAnswer());
          if (lock.bounds != null && outcome instanceof Outcome.Decided decided) {
            lock.bounds.learnFrom(decided.answer());
          }
          Renewal renewal = Renewal.of(outcome, cell.links.count());
          lock.holding.noteQueue(renewal);
          results.accept(renewal);
        });
  }

  private Request renewalOf(Kept lock) {
    // A TTL in the renewal of a lease in a session would become that of the whole session.
    OptionalLong ttl =
        lock.bounds == null || lock.holding.session != null
            ? OptionalLong.empty()
            : OptionalLong.of(lock.bounds.ttlAt(cell.clock.now()));
    return new Request.Renew(lock.holding.resource, lock.holding.leaseId, ttl);
  }

  private void extended(Holding holding, Outcome.Decided decided, CompletableFuture<Void> done) {
    Renewal renewal = Renewal.of(decided, cell.links.count());
    holding.noteQueue(renewal);
    toldLate(holding.key, renewal);
    Loss loss = holding.loss();
    if (loss != null) {
      done.completeExceptionally(new LockLostException(holding.resource, loss));
    } else if (decided.answer() instanceof Answer.Renewed) {
      done.complete(null);
    } else {
      done.completeExceptionally(Errors.of(decided.answer()));
    }
  }

  private void publish(Renewer.Change change) {
    Session session = sessions.get(change.key());
    if (session != null) {
      session.publish(change.facts());
      return;
    }
    Kept lock = kept.get(change.key());
    if (lock == null) {
      return;
    }
    Holding holding = lock.holding;
    // A deadline that has passed is the reason, even if the server's word is read before the tick.
    if (holding.loss() == null) {
      boolean wasFinal = holding.isFinal();
      holding.publish(change.facts());
      if (!wasFinal) {
        warnIfFinal(holding);
      }
    }
    Loss loss = holding.loss();
    boolean isBeingGivenUp = holding.isGivenUp() && change.facts().lost() == null;
    if (loss == null || isBeingGivenUp) {
      return;
    }
    if (cell.clock.now() >= holding.endsAt && holding.lockDelay == 0) {
      endAtBound(lock);
    } else {
      cell.core.workers.warn("the lock on " + holding.resource + " is lost: " + loss.words);
      if (holding.session != null && (lock.isExpiring || !loss.isServersWord())) {
        holding.session.noteLostLock();
      }
      forget(holding);
    }
  }

  private void warnIfFinal(Holding holding) {
    if (holding.isFinal()) {
      cell.core.workers.warn(
          "the lock on " + holding.resource + " is near the policy's limit on holding it");
    }
  }

  /** Stops renewing the lease of a lock that has ended. */
  void forget(Holding holding) {
    Kept lock = kept.remove(holding.key);
    if (lock != null) {
      cell.core.deadlines.remove(holding);
      holding.completeFutures();
      renewer.forget(holding.key);
      bounded.remove(lock);
      lock.renewals.forEach(Round::cancel);
      List<Holding> sameToken = byToken.get(holding.token);
      sameToken.remove(holding);
      if (sameToken.isEmpty()) {
        byToken.remove(holding.token);
      }
      if (holding.session != null) {
        holding.session.remove(holding);
      }
      wake();
      cell.core.stopWhenDone();
    }
  }

  /** Stops keeping a session. */
  void forget(Session session) {
    sessions.remove(session.key);
    renewer.forget(session.key);
    wake();
  }
}
