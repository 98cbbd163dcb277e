package kunci.client;

import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;

/**
 * One acquire, from its first request to a lock that the caller can rely on. It runs on the loop.
 *
 * <p>Any thread may fail or cancel the result. The client then cancels the request at the server.
 */
final class Acquisition {
  private final Core core;
  private final Choices.Wanted wanted;
  private final Wait wait;
  private final CompletableFuture<HeldLock> result;
  private final long beganAt;
  private final Loop.Timer pause;
  private long askedAt;
  private Round round;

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
    if (wanted.resources().size() > 1) {
      checkLine();
    }
    ask(wait);
    core.trackAcquire(result, this::cleanUp);
  }

  /** Refuses names that may be too long for one line, whatever the tag and the rest of the wait. */
  private void checkLine() {
    Wait longest = new Wait.UpTo(Nanos.FOREVER - Nanos.MILLI);
    int bytes = wanted.request(longest).line(Long.MAX_VALUE).length;
    if (bytes > AnswerLine.BYTES_MAX) {
      throw Errors.invalid(
          "the names make a request of up to %s bytes: expected at most %s; use fewer or shorter names"
              .formatted(bytes, AnswerLine.BYTES_MAX));
    }
  }

  private void ask(Wait left) {
    askedAt = Loop.now();
    open = wanted.request(left);
    round = new Asking(core, open, this::decided, this::fail).round;
    round.tryNext();
  }

  private void decided(Outcome.Decided decided, Certainty ofEarlierTries) {
    if (decided.answer() instanceof Answer.Granted grant) {
      granted(grant, decided.sentAt());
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
    requestEnded(error);
  }

  private void granted(Answer.Granted grant, long sentAt) {
    Timing timing = wanted.timing();
    long remaining = Nanos.ofMillis(grant.ttlMs());
    if (core.clock.now() - sentAt <= timing.margin() && remaining >= timing.ttl() / 2) {
      handOut(grant, new Renewal.Renewed(sentAt - Clock.RESOLUTION, remaining, false, 0));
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
      handOut(grant, time);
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

  private void handOut(Answer.Granted grant, Renewal.Renewed time) {
    round.cancel();
    open = null;
    HeldLock lock = core.keeper.keep(wanted, grant, time);
    if (!result.complete(lock)) {
      lock.discard();
    }
  }

  /**
   * Goes on under a new request id when only the policy's longest wait or an unseen lease has
   * ended.
   */
  private void requestEnded(KunciException error) {
    round.cancel();
    open = null;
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
    round.cancel();
    if (open != null) {
      Releases.takeBack(core, wanted, open);
      open = null;
    }
  }
}
