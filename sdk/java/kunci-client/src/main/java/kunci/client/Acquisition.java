package kunci.client;

import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;

/**
 * One acquire, from its first request to a lock that the caller can rely on. It runs on the loop.
 *
 * <p>Once its request may be in a queue, only a decision or the end of its own wait ends it. In an
 * outage it starts one {@link Asking} after another, all with the same request id.
 *
 * <p>Any thread may fail or cancel the result. The client then cancels the request at the server.
 */
final class Acquisition {
  /** What is left of a wait that a session has used up, so that a free lock is still granted. */
  private static final Wait SHORTEST = new Wait.UpTo(Nanos.MILLI);

  /** How long after the wait a server's word that it is over may take. */
  private static final long OVERDUE_AFTER = Nanos.SECOND;

  /** The longest that a line can get from a session. */
  private static final SessionProof LONGEST_PROOF =
      new SessionProof("f".repeat(16), new Secret("f".repeat(22)));

  private final Core core;
  private final Choices.Wanted wanted;
  private final Wait wait;
  private final CompletableFuture<HeldLock> result;
  private final long beganAt;
  private final Loop.Timer pause;
  private final Loop.Timer detour;
  private final Loop.Timer overdue;
  private final long startedAt = Loop.now();

  /**
   * The cells that may still have the current request. A redirect may lead back to one. So the
   * cancels come last, or one could release the lock that the caller gets.
   */
  private final Map<Cell, Request.Acquire> unsettled = new HashMap<>();

  private String requestId;
  private Routing routing;

  /** The one that was asked last. */
  private Cell cell;

  private long askedAt;
  private boolean mayUseSession;
  private boolean hasOutlivedSession;

  /** Whether an earlier {@link Asking} may have put a request of this acquire into a queue. */
  private boolean mayHaveQueued;

  /** The tries of the current request, or null. */
  private Asking asking;

  /** Null before the first request. */
  private Round round;

  /** The session of the current request, or null. */
  private Session session;

  /** The request that a server may know and that no lock stands for, or null. */
  private Request.Acquire open;

  private int failedRenewals;

  /** Until when a grant waits for a keep even if the wait is over, in the loop's time. */
  private long keptBy = Long.MAX_VALUE;

  Acquisition(Core core, Choices.Wanted wanted, Wait wait, CompletableFuture<HeldLock> result) {
    this.core = core;
    this.wanted = wanted;
    this.wait = wait;
    this.result = result;
    beganAt = core.clock.now();
    detour = core.loop.timer(() -> askCell(restOfWait()));
    overdue = core.loop.timer(this::endOverdueWait);
    pause =
        core.loop.timer(
            () ->
                wait.after(core.clock.now() - beganAt)
                    .ifPresentOrElse(this::ask, () -> fail(Errors.timedOut())));
  }

  void begin() {
    mayUseSession = wanted.mayUseSession();
    if (wanted.resources().size() > 1) {
      checkLine();
      mayUseSession &= longestLine(LONGEST_PROOF) <= lineBytesMax();
    }
    ask(wait);
    core.trackAcquire(result, this::cleanUp);
  }

  void sessionBegan() {
    send(restOfWait());
  }

  void beginFailed(KunciException error) {
    if (error.kind() == ErrorKind.LEASE_ENDED) {
      sessionEnded(error);
    } else if (error.kind() == ErrorKind.UNAVAILABLE && cell.links.view.isCell()) {
      askForRedirect(error);
    } else {
      cellFailed(error);
    }
  }

  /**
   * A cell without a leader begins no session, but it still says which other cell owns a resource.
   */
  private void askForRedirect(KunciException otherwise) {
    leaveCell();
    round =
        new Round(
            cell,
            new Request.Query(wanted.resource()),
            Insisting.ANSWER_WITHIN,
            outcome -> {
              if (outcome instanceof Outcome.Decided decided
                  && decided.answer() instanceof Answer.Refused refusal
                  && refusal.redirect().isPresent()) {
                takeDetour(refusal);
              } else {
                cellFailed(otherwise);
              }
            });
    round.tryNext();
  }

  /** Refuses names that may be too long for one line, whatever the tag and the rest of the wait. */
  private void checkLine() {
    int bytes = longestLine(null);
    if (bytes > lineBytesMax()) {
      throw Errors.invalid(
          "the names and metadata make a request of up to %s bytes: expected at most %s; use fewer or shorter names"
              .formatted(bytes, lineBytesMax()));
    }
  }

  private int lineBytesMax() {
    return wanted.claim() instanceof Claim.Any ? Request.POOL_BYTES_MAX : Request.BYTES_MAX;
  }

  private int longestLine(SessionProof proof) {
    Wait longest = new Wait.UpTo(Nanos.FOREVER - Nanos.MILLI);
    return wanted.request(wanted.nextRequestId(), longest, proof).line(Long.MAX_VALUE).length;
  }

  private Wait restOfWait() {
    return wait.after(core.clock.now() - beganAt).orElse(SHORTEST);
  }

  private void ask(Wait left) {
    askedAt = Loop.now();
    keptBy = Long.MAX_VALUE;
    requestId = wanted.nextRequestId();
    routing = new Routing(core, wanted.resource());
    askCell(left);
  }

  private void askCell(Wait left) {
    cell = routing.cell();
    Session next = mayUseSession ? cell.sessions.of(wanted.timing()) : null;
    if (next != session) {
      leaveSession();
      session = next;
    }
    if (session != null) {
      session.enter(this);
    }
    if (session == null || session.proof() != null) {
      send(left);
    }
  }

  private void send(Wait left) {
    SessionProof proof = session == null ? null : session.proof();
    if (unsettled.containsKey(cell) && !Objects.equals(unsettled.get(cell).session(), proof)) {
      // The request id belongs to a session that has ended since.
      closeRequest();
      ask(left);
      return;
    }
    open = wanted.request(requestId, left, proof);
    asking = new Asking(cell, open, left, this::decided, this::cellFailed);
    round = asking.round;
    if (left instanceof Wait.UpTo upTo) {
      overdue.ringAfter(upTo.nanos() + OVERDUE_AFTER);
    }
    round.tryNext();
  }

  /** The cluster's time stands still in an outage, so a server would end this wait too late. */
  private void endOverdueWait() {
    if ((mayHaveQueued || asking.mayHaveArrived())
        && round.awaitsAnswer()
        && cell.links.isAnyUp()) {
      fail(Errors.timedOut().with(Certainty.UNKNOWN));
    }
  }

  private void decided(Outcome.Decided decided, Certainty ofEarlierTries) {
    endAsking();
    if (decided.answer() instanceof Answer.Granted grant) {
      if (session == null) {
        granted(grant, decided.sentAt());
      } else {
        grantedInSession(grant);
      }
      return;
    }
    KunciException error =
        decided.answer() instanceof Answer.Withheld
            ? Errors.bestEffort(ofEarlierTries)
            : Errors.of(decided.answer());
    // A try without an answer may still reach a server, and nobody would wait for its grant.
    if (ofEarlierTries == Certainty.UNKNOWN || error.certainty() == Certainty.UNKNOWN) {
      unsettled.put(cell, open);
    }
    if (decided.answer() instanceof Answer.Refused refusal
        && (refusal.isMoving() || refusal.redirect().isPresent())) {
      takeDetour(refusal);
    } else if (session != null && decided.answer().endsSession()) {
      session.lose(decided.answer().ending().orElseThrow());
      sessionEnded(error);
    } else if (decided.answer().wasCancelledEarlier()
        && mayHaveQueued
        && !(wait instanceof Wait.Try)) {
      // The cluster has dropped the request, because this client was away for too long.
      askAnew(error);
    } else if (outlasts(error)) {
      askAgain();
    } else {
      requestEnded(error);
    }
  }

  private void takeDetour(Answer.Refused refusal) {
    leaveForDetour();
    routing
        .pauseAfter(refusal, wait, Loop.now() - startedAt)
        .ifPresentOrElse(detour::ringAfter, () -> undecided(routing.over(refusal, wait)));
  }

  private void cellFailed(KunciException error) {
    endAsking();
    if (error.certainty() == Certainty.UNKNOWN) {
      unsettled.put(cell, open);
    }
    if (error.kind() == ErrorKind.UNREACHABLE && routing.avoid()) {
      leaveForDetour();
      detour.ringAfter(0);
    } else {
      routing.forgetRoute();
      undecided(error);
    }
  }

  private void undecided(KunciException error) {
    if (outlasts(error)) {
      askAgain();
    } else {
      leaveCell();
      fail(unsettled.isEmpty() ? error : error.with(Certainty.UNKNOWN));
    }
  }

  /** Whether the error is temporary, and the request may have a place to keep. */
  private boolean outlasts(KunciException error) {
    return mayHaveQueued && error.retry() == Retry.AFTER && isWaiting();
  }

  private boolean isWaiting() {
    return !(wait instanceof Wait.Try) && wait.after(core.clock.now() - beganAt).isPresent();
  }

  /** Goes on with the same request id, at whichever cell owns the resource by then. */
  private void askAgain() {
    leaveForDetour();
    routing.beginAnew();
    long left = restOfWait() instanceof Wait.UpTo upTo ? upTo.nanos() : Nanos.FOREVER;
    detour.ringAfter(Math.min(left, Link.RETRY_FOR_WAITER_EVERY));
  }

  private void grantedInSession(Answer.Granted grant) {
    if (grant.inSession().isEmpty()) {
      // This node has ignored the session, so keeps wouldn't extend the lease.
      session.lose(Loss.UNKNOWN);
    }
    if (session.isOver()) {
      Releases.release(cell, open.releaseOf(grant));
      sessionEnded(Errors.leaseEnded(session.loss()));
    } else if (session.isLapsed()) {
      awaitKeep();
    } else {
      handOut(session.add(wanted.narrowedTo(grant), grant));
    }
  }

  /**
   * Asks for the same grant again, until a keep has given its session a new deadline. That keep
   * alone wouldn't show that the lease has ended meanwhile.
   */
  private void awaitKeep() {
    unsettled.put(cell, open);
    mayHaveQueued = true;
    keptBy = Math.min(keptBy, Loop.now() + Math.min(wanted.timing().ttl(), core.retryTimeout));
    if (Loop.now() >= keptBy && !isWaiting()) {
      fail(Errors.lostTouch());
    } else {
      stopSending();
      detour.ringAfter(Round.PAUSE);
    }
  }

  private void granted(Answer.Granted grant, long sentAt) {
    Timing timing = wanted.timing();
    long remaining = Nanos.ofMillis(grant.ttlMs());
    if (core.clock.now() - sentAt <= timing.margin() && remaining >= timing.ttl() / 2) {
      var time = new Renewal.Renewed(sentAt - Clock.RESOLUTION, remaining, false, 0);
      handOut(cell.keeper.keep(wanted.narrowedTo(grant), grant, time));
      return;
    }
    // The client doesn't know when the lease began during the call. A renewal gives the lease its
    // full time and an exact deadline.
    long giveUpAt = Loop.now() + Math.min(timing.ttl(), core.retryTimeout);
    String held = wanted.narrowedTo(grant).resource();
    Request renew = new Request.Renew(held, grant.leaseId(), OptionalLong.empty());
    round =
        new Round(cell, renew, timing.answerWithin(), outcome -> renewed(grant, outcome, giveUpAt));
    round.tryNext();
  }

  private void renewed(Answer.Granted grant, Outcome outcome, long giveUpAt) {
    Renewal renewal = Renewal.of(outcome, cell.links.count());
    if (renewal instanceof Renewal.Renewed time) {
      handOut(cell.keeper.keep(wanted.narrowedTo(grant), grant, time));
    } else if (renewal instanceof Renewal.Ended ended) {
      requestEnded(Errors.leaseEnded(ended.how()));
    } else if (Loop.now() >= giveUpAt && (outcome instanceof Outcome.Decided || !isWaiting())) {
      fail(Errors.lostTouch());
    } else {
      boolean hasAnother =
          renewal instanceof Renewal.NoAnswer failure
              && ++failedRenewals % failure.connections() != 0;
      round.beginAnewAfter(hasAnother ? 0 : wanted.timing().retryAfter());
    }
  }

  private void handOut(HeldLock lock) {
    // A cell from which the name has moved would answer a cancel with this very grant.
    unsettled.clear();
    closeRequest();
    if (!result.complete(lock)) {
      lock.discard();
    }
  }

  /** Goes on in a new session: the first time at once, and also for a try. */
  private void sessionEnded(KunciException error) {
    if (hasOutlivedSession) {
      requestEnded(error);
    } else {
      hasOutlivedSession = true;
      mayHaveQueued |= open != null;
      closeRequest();
      ask(restOfWait());
    }
  }

  /**
   * Goes on when only an unseen lease has ended, or the longest wait of a cluster at feature level
   * 8. The server ends the wait of a job's standby on purpose, so that standbys don't pile up.
   */
  private void requestEnded(KunciException error) {
    boolean isEndless = wait instanceof Wait.NoLimit && !(wanted.claim() instanceof Claim.Start);
    boolean waitGoesOn =
        (error.kind() == ErrorKind.TIMED_OUT && isEndless)
            || (error.kind() == ErrorKind.LEASE_ENDED && !(wait instanceof Wait.Try));
    if (waitGoesOn) {
      askAnew(error);
    } else {
      closeRequest();
      fail(error);
    }
  }

  /** Goes on under a new request id, unless the caller has chosen the id. */
  private void askAnew(KunciException otherwise) {
    closeRequest();
    if (wanted.requestId() == null) {
      mayHaveQueued = true;
      pause.ringAfter(Loop.now() - askedAt < Round.PAUSE ? Round.PAUSE : 0);
    } else {
      fail(otherwise);
    }
  }

  private void fail(KunciException error) {
    if (error.certainty() == Certainty.NOT_APPLIED) {
      open = null;
    }
    cleanUp();
    result.completeExceptionally(error);
  }

  private void cleanUp() {
    pause.cancel();
    detour.cancel();
    if (open != null) {
      unsettled.put(cell, open);
    }
    closeRequest();
  }

  private void closeRequest() {
    leaveCell();
    unsettled.forEach((asked, request) -> Releases.takeBack(asked, wanted, request));
    unsettled.clear();
  }

  /** Stays in the session until a cell is asked again, because the request may wait in it. */
  private void leaveForDetour() {
    // Another cell may repeat a grant of this session, whose end would then release the lock.
    if (session != null && unsettled.containsKey(cell)) {
      session.forbidEnd();
    }
    stopSending();
  }

  private void leaveCell() {
    stopSending();
    leaveSession();
  }

  private void stopSending() {
    if (round != null) {
      round.cancel();
    }
    endAsking();
    open = null;
  }

  private void endAsking() {
    mayHaveQueued |= asking != null && asking.mayHaveArrived();
    asking = null;
    overdue.cancel();
  }

  private void leaveSession() {
    if (session != null) {
      session.leave(this);
      session = null;
    }
  }
}
