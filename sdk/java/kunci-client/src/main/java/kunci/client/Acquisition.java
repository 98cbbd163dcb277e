package kunci.client;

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

  void goOnWithoutSession() {
    leaveSession();
    send(restOfWait());
  }

  void beginFailed(KunciException error) {
    if (error.kind() == ErrorKind.LEASE_ENDED) {
      sessionEnded(error);
    } else {
      fail(error);
    }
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
    return wanted.request(longest, proof).line(Long.MAX_VALUE).length;
  }

  private Wait restOfWait() {
    return wait.after(core.clock.now() - beganAt).orElse(SHORTEST);
  }

  private void ask(Wait left) {
    askedAt = Loop.now();
    session = mayUseSession ? core.sessions.of(wanted.timing()) : null;
    if (session != null) {
      session.enter(this);
    }
    if (session == null || session.proof() != null) {
      send(left);
    }
  }

  private void send(Wait left) {
    open = wanted.request(left, session == null ? null : session.proof());
    round = new Asking(core, open, left, this::decided, this::fail).round;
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
      Releases.takeBack(core, wanted, open);
    }
    if (session != null && decided.answer().endsSession()) {
      session.lose(decided.answer().ending().orElseThrow());
      sessionEnded(error);
    } else {
      requestEnded(error);
    }
  }

  private void grantedInSession(Answer.Granted grant) {
    if (grant.inSession().isEmpty()) {
      // This node has ignored the session, so keeps wouldn't extend the lease.
      session.lose(Loss.UNKNOWN);
    }
    if (session.isOver()) {
      Releases.release(core, open.releaseOf(grant));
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
      handOut(core.keeper.keep(wanted, grant, time));
      return;
    }
    // The client doesn't know when the lease began during the call. A renewal gives the lease its
    // full time and an exact deadline.
    long giveUpAt = Loop.now() + Math.min(timing.ttl(), core.patience);
    Request renew = new Request.Renew(wanted.resource(), grant.leaseId(), OptionalLong.empty());
    round =
        new Round(
            core,
            renew,
            timing.answerWithin(),
            outcome -> renewed(grant, Renewal.of(outcome, core.links.count()), giveUpAt));
    round.tryNext();
  }

  private void renewed(Answer.Granted grant, Renewal renewal, long giveUpAt) {
    if (renewal instanceof Renewal.Renewed time) {
      handOut(core.keeper.keep(wanted, grant, time));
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
    Request.Acquire unwanted = open;
    closeRequest();
    if (unwanted != null) {
      Releases.takeBack(core, wanted, unwanted);
    }
  }

  private void closeRequest() {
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
