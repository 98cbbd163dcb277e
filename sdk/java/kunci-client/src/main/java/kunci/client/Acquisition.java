package kunci.client;

import java.util.HashMap;
import java.util.Map;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;

/**
 * One acquire, from its first request to a lock that the caller can rely on. It runs on the loop.
 *
 * <p>Any thread may fail or cancel the result. The client then cancels the request at the server.
 */
final class Acquisition {
  /** What is left of a wait that a session has used up, so that a free lock is still granted. */
  private static final Wait SHORTEST = new Wait.UpTo(Nanos.MILLI);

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

  /** Null before the first request. */
  private Round round;

  /** The session of the current request, or null. */
  private Session session;

  /** The request that a server may know and that no lock stands for, or null. */
  private Request.Acquire open;

  private int failedRenewals;

  Acquisition(Core core, Choices.Wanted wanted, Wait wait, CompletableFuture<HeldLock> result) {
    this.core = core;
    this.wanted = wanted;
    this.wait = wait;
    this.result = result;
    beganAt = core.clock.now();
    detour = core.loop.timer(() -> askCell(restOfWait()));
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
      mayUseSession &= longestLine(LONGEST_PROOF) <= AnswerLine.BYTES_MAX;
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
    if (bytes > AnswerLine.BYTES_MAX) {
      throw Errors.invalid(
          "the names and metadata make a request of up to %s bytes: expected at most %s; use fewer or shorter names"
              .formatted(bytes, AnswerLine.BYTES_MAX));
    }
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
    requestId = wanted.nextRequestId();
    routing = new Routing(core, wanted.resource());
    askCell(left);
  }

  private void askCell(Wait left) {
    cell = routing.cell();
    session = mayUseSession ? cell.sessions.of(wanted.timing()) : null;
    if (session != null) {
      session.enter(this);
    }
    if (session == null || session.proof() != null) {
      send(left);
    }
  }

  private void send(Wait left) {
    open = wanted.request(requestId, left, session == null ? null : session.proof());
    round = new Asking(cell, open, left, this::decided, this::cellFailed).round;
    round.tryNext();
  }

  private void decided(Outcome.Decided decided, Certainty ofEarlierTries) {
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
    } else {
      requestEnded(error);
    }
  }

  private void takeDetour(Answer.Refused refusal) {
    leaveForDetour();
    routing
        .pauseAfter(refusal, wait, Loop.now() - startedAt)
        .ifPresentOrElse(detour::ringAfter, () -> failUndecided(routing.over(refusal, wait)));
  }

  private void cellFailed(KunciException error) {
    if (error.certainty() == Certainty.UNKNOWN) {
      unsettled.put(cell, open);
    }
    if (error.kind() == ErrorKind.UNREACHABLE && routing.avoid()) {
      leaveForDetour();
      detour.ringAfter(0);
    } else {
      leaveCell();
      routing.forgetRoute();
      failUndecided(error);
    }
  }

  private void failUndecided(KunciException error) {
    fail(unsettled.isEmpty() ? error : error.with(Certainty.UNKNOWN));
  }

  private void grantedInSession(Answer.Granted grant) {
    if (grant.inSession().isEmpty()) {
      // This node has ignored the session, so keeps wouldn't extend the lease.
      session.lose(Loss.UNKNOWN);
    }
    if (session.isOver()) {
      Releases.release(cell, open.releaseOf(grant));
      sessionEnded(Errors.leaseEnded(session.loss()));
    } else {
      handOut(session.add(wanted, grant));
    }
  }

  private void granted(Answer.Granted grant, long sentAt) {
    Timing timing = wanted.timing();
    long remaining = Nanos.ofMillis(grant.ttlMs());
    if (core.clock.now() - sentAt <= timing.margin() && remaining >= timing.ttl() / 2) {
      var time = new Renewal.Renewed(sentAt - Clock.RESOLUTION, remaining, false, 0);
      handOut(cell.keeper.keep(wanted, grant, time));
      return;
    }
    // The client doesn't know when the lease began during the call. A renewal gives the lease its
    // full time and an exact deadline.
    long giveUpAt = Loop.now() + Math.min(timing.ttl(), core.retryTimeout);
    Request renew = new Request.Renew(wanted.resource(), grant.leaseId(), OptionalLong.empty());
    round =
        new Round(
            cell,
            renew,
            timing.answerWithin(),
            outcome -> renewed(grant, Renewal.of(outcome, cell.links.count()), giveUpAt));
    round.tryNext();
  }

  private void renewed(Answer.Granted grant, Renewal renewal, long giveUpAt) {
    if (renewal instanceof Renewal.Renewed time) {
      handOut(cell.keeper.keep(wanted, grant, time));
    } else if (renewal instanceof Renewal.Ended ended) {
      requestEnded(Errors.leaseEnded(ended.how()));
    } else if (Loop.now() >= giveUpAt) {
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
      closeRequest();
      ask(restOfWait());
    }
  }

  /**
   * Goes on under a new request id when only the policy's longest wait or an unseen lease has
   * ended.
   */
  private void requestEnded(KunciException error) {
    closeRequest();
    boolean waitGoesOn =
        (error.kind() == ErrorKind.TIMED_OUT && wait instanceof Wait.NoLimit)
            || (error.kind() == ErrorKind.LEASE_ENDED && !(wait instanceof Wait.Try));
    if (waitGoesOn && wanted.requestId() == null) {
      pause.ringAfter(Loop.now() - askedAt < Round.PAUSE ? Round.PAUSE : 0);
    } else {
      fail(error);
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

  /** Another cell may repeat a grant of this session, whose end would then release the lock. */
  private void leaveForDetour() {
    if (session != null && unsettled.containsKey(cell)) {
      session.forbidEnd();
    }
    leaveCell();
  }

  private void leaveCell() {
    if (round != null) {
      round.cancel();
    }
    open = null;
    leaveSession();
  }

  private void leaveSession() {
    if (session != null) {
      session.leave(this);
      session = null;
    }
  }
}
