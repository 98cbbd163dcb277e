package kunci.client;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.function.Consumer;

/**
 * One session, from its begin to its end, with its acquires and locks. It belongs to the loop.
 *
 * <p>The {@link Keeper} schedules it like a lease, and the session copies the resulting facts to
 * its locks.
 *
 * <p>A session that reaches its deadline with only waiters is <em>lapsed</em>. It is still kept,
 * because cluster time stands still in an outage, but it takes no lock until a keep is answered.
 */
final class Session {
  /** How long the answer to an end is waited for. Without one the session expires. */
  static final long END_WITHIN = Nanos.SECOND;

  final Timing timing;
  final long key;

  /** The rounds of keeps and lists that may still be answered. */
  final List<Round> rounds = new ArrayList<>();

  private final Cell cell;
  private final Secret secret = new Secret(Names.freshRequestId());
  private final Set<Acquisition> acquires = new LinkedHashSet<>();
  private final Map<Holding, Member> members = new LinkedHashMap<>();

  /** These three are null until the session has begun. */
  private SessionProof proof;

  private Facts facts;
  private Extension newest;

  private Round begin;
  private long usedAt;
  private boolean isOver;
  private boolean isLapsed;
  private boolean mustExpire;
  private boolean hasLostLock;

  /** An answered begin or keep, and the time from which it counts. */
  record Extension(Answer.Kept answer, long sentAt) {
    Renewal.Renewed time() {
      return new Renewal.Renewed(
          sentAt - Clock.RESOLUTION, Nanos.ofMillis(answer.ttlMs()), false, 0);
    }

    boolean passesLimitOf(Member member) {
      return member.endAgeMs - answer.ageMs() < answer.ttlMs();
    }

    /** The time of a lease until the hold limit that its grant has named. */
    Renewal.Renewed timeOf(Member member) {
      long left = Math.max(0, member.endAgeMs - answer.ageMs());
      return new Renewal.Renewed(sentAt - Clock.RESOLUTION, Nanos.ofMillis(left), false, 0);
    }
  }

  /** A lock of the session. */
  static final class Member {
    final Holding holding;
    final long endAgeMs;

    /** The session's count of lost leases when this one was last known to be current. */
    long lostCount;

    /** Whether the lock has a deadline and renewals of its own, as it is near its hold limit. */
    boolean isSingle;

    Member(Holding holding, Answer.InSession terms) {
      this.holding = holding;
      endAgeMs = terms.endAgeMs();
      lostCount = terms.lostCount();
    }
  }

  Session(Cell cell, Timing timing) {
    this.cell = cell;
    this.timing = timing;
    key = cell.keeper.nextKey();
  }

  /** Null until the session has begun. */
  SessionProof proof() {
    return proof;
  }

  /** Reads the clock, because the keeper may not have seen yet that the deadline has passed. */
  boolean isOver() {
    if (!isOver && !isLapsed && facts != null && facts.lossAt(cell.clock.now()) != null) {
      reachDeadline();
    }
    return isOver;
  }

  /** Whether the session is kept beyond its deadline, as of the last call of {@link #isOver}. */
  boolean isLapsed() {
    return isLapsed;
  }

  /** Why a session that has begun was lost, or null. */
  Loss loss() {
    return facts.lost();
  }

  boolean isUnused() {
    return acquires.isEmpty() && members.isEmpty();
  }

  /** Adds an acquire. If the session hasn't begun, the acquire hears later how the begin ended. */
  void enter(Acquisition acquire) {
    acquires.add(acquire);
    if (begin == null) {
      var request = new Request.Begin(secret, timing.ttl(), cell.core.owner, cell.sessions.guard);
      begin = new Asking(cell, request, Wait.TRY, this::beginDecided, this::beginFailed).round;
      begin.tryNext();
    }
  }

  void leave(Acquisition acquire) {
    acquires.remove(acquire);
    usedAt = cell.clock.now();
    if (proof == null && acquires.isEmpty()) {
      stop();
    } else if (isLapsed && acquires.isEmpty()) {
      lose(Loss.DEADLINE);
    }
  }

  /** Makes a lock of a grant, with the session's deadline. */
  HeldLock add(Choices.Wanted wanted, Answer.Granted grant) {
    HeldLock lock = cell.keeper.keepInSession(wanted, grant, this, facts);
    Member member = new Member(lock.holding, grant.inSession().orElseThrow());
    members.put(lock.holding, member);
    if (newest.passesLimitOf(member)) {
      renewSingly(member, newest);
    }
    return lock;
  }

  void remove(Holding holding) {
    members.remove(holding);
    usedAt = cell.clock.now();
  }

  /** Sends the keep that is due, or ends the session if nobody has used it for its TTL. */
  void keep() {
    if (isUnused() && cell.clock.now() - usedAt >= timing.ttl()) {
      end(END_WITHIN);
      return;
    }
    BiConsumer<Request, Consumer<Outcome>> once =
        (request, listener) -> cell.keeper.tryOnce(request, timing, rounds, listener);
    new Keep(cell, this, once, cell.keeper.resultsOfTry(key)).send();
  }

  /** Sends a keep out of turn, and then runs {@code next}; or fails {@code done}. */
  void keepNow(CompletableFuture<Void> done, Runnable next) {
    BiConsumer<Request, Consumer<Outcome>> insistently =
        (request, listener) -> Insisting.ask(cell, request, done, listener::accept);
    Consumer<Renewal> onResult =
        renewal -> {
          cell.keeper.toldLate(key, renewal);
          if (renewal instanceof Renewal.Refused) {
            done.completeExceptionally(Errors.keepRefused());
          } else {
            next.run();
          }
        };
    new Keep(cell, this, insistently, onResult).send();
  }

  /** The locks that may have ended unnoticed, according to a keep's count of lost leases. */
  List<Member> differingFrom(long lostCount) {
    return members.values().stream().filter(member -> member.lostCount != lostCount).toList();
  }

  /** Prepares for a later deadline: locks whose hold limit comes before it must not get it. */
  void extendedBy(Extension keep) {
    if (isOver()) {
      return;
    }
    if (keep.sentAt >= newest.sentAt) {
      newest = keep;
    }
    if (isLapsed) {
      isLapsed = false;
      facts = cell.keeper.keep(this, newest.time());
    }
    members.values().stream()
        .filter(member -> !member.isSingle && keep.passesLimitOf(member))
        .toList()
        .forEach(member -> renewSingly(member, keep));
  }

  /** Takes the renewer's facts. */
  void publish(Facts next) {
    if (next.lost() == Loss.DEADLINE) {
      reachDeadline();
    } else if (next.lost() != null) {
      lose(next.lost());
    } else if (!isLapsed) {
      passToLocks(next);
    }
  }

  private void reachDeadline() {
    if (acquires.isEmpty() || !members.isEmpty() || hasLostLock) {
      lose(Loss.DEADLINE);
    } else {
      isLapsed = true;
      rounds.forEach(Round::cancel);
      cell.keeper.keepLapsed(this);
    }
  }

  private void passToLocks(Facts next) {
    facts = next;
    boolean cameTooLate = false;
    for (Member member : members.values()) {
      if (!member.isSingle) {
        cameTooLate |= member.holding.publish(next) == Loss.DEADLINE;
      }
    }
    // A thread has seen the old deadline pass. Its lease must expire, and only the session can.
    if (cameTooLate) {
      lose(Loss.DEADLINE);
    }
  }

  /** Loses every lock. The session is left to expire, because work under them may still run. */
  void lose(Loss how) {
    if (!isOver) {
      facts = facts.lostBy(how);
      stop();
      List.copyOf(members.keySet()).forEach(holding -> cell.keeper.lose(holding, how));
    }
  }

  /** The lease of a lost or left lock stays, so the session is neither ended nor kept lapsed. */
  void noteLostLock() {
    hasLostLock = true;
    forbidEnd();
  }

  /** An end would release a lost or moved lock whose work may still run, without its lock-delay. */
  void forbidEnd() {
    mustExpire = true;
  }

  /** Ends an unused session, and tells a server once. A close waits for that. */
  void end(long within) {
    stop();
    if (mustExpire) {
      return;
    }
    CompletableFuture<Void> done = cell.core.track(new CompletableFuture<>());
    Round round =
        new Round(cell, new Request.End(proof), Nanos.FOREVER, outcome -> done.complete(null));
    Loop.Timer limit = cell.loop.timer(() -> done.complete(null));
    done.thenRun(round::cancel).thenRun(limit::cancel);
    limit.ringAfter(within);
    round.tryNext();
  }

  private void beginDecided(Outcome.Decided decided, Certainty ofEarlierTries) {
    Answer answer = decided.answer();
    if (answer instanceof Answer.Kept kept) {
      proof = new SessionProof(kept.session(), secret);
      newest = new Extension(kept, decided.sentAt());
      facts = cell.keeper.keep(this, newest.time());
      cell.sessions.began(this);
      List.copyOf(acquires).forEach(Acquisition::sessionBegan);
    } else {
      beginFailed(
          answer instanceof Answer.Withheld
              ? Errors.bestEffort(Certainty.NOT_APPLIED)
              : Errors.of(answer));
    }
  }

  /**
   * Each caller gets an exception of its own. No acquire was sent, whatever became of the begin.
   */
  private void beginFailed(KunciException error) {
    stop();
    List.copyOf(acquires)
        .forEach(acquire -> acquire.beginFailed(error.with(Certainty.NOT_APPLIED)));
  }

  /** The limit may have been raised since the grant, which only the answer to a renewal shows. */
  private void renewSingly(Member member, Extension keep) {
    member.isSingle = true;
    cell.keeper.keepSingly(member.holding, keep.timeOf(member));
  }

  private void stop() {
    isOver = true;
    begin.cancel();
    rounds.forEach(Round::cancel);
    cell.sessions.remove(this);
    cell.keeper.forget(this);
  }
}
