package kunci.client;

import java.util.OptionalLong;
import java.util.function.BiConsumer;
import java.util.function.Consumer;

/**
 * Retries an acquire under one request id, or a begin, until a server decides it or the retry
 * timeout ends. It runs on the loop.
 */
final class Asking {
  /**
   * How long an answer may take after the wait. A server refuses a try that it couldn't propose
   * within this time.
   */
  private static final long ANSWER_WITHIN = 2 * Nanos.SECOND;

  /** How long all tries may take after the wait, however short the retry timeout is. */
  private static final long DECIDED_WITHIN = 5 * Nanos.SECOND;

  /** A try that took this long has reached a server. */
  private static final long WAITED_LONG = Nanos.SECOND;

  final Round round;
  private final Retries retries;
  private final long decidedBy;
  private final BiConsumer<Outcome.Decided, Certainty> onDecided;
  private final Consumer<KunciException> onError;
  private final Links links;
  private final boolean isTry;
  private boolean mayBeCut = true;
  private boolean mayHaveArrived;

  /** With the decision, {@code onDecided} learns whether an earlier try may still take effect. */
  Asking(
      Cell cell,
      Request request,
      Wait queue,
      BiConsumer<Outcome.Decided, Certainty> onDecided,
      Consumer<KunciException> onError) {
    this.onDecided = onDecided;
    this.onError = onError;
    links = cell.links;
    isTry = queue instanceof Wait.Try;
    long wait = queue instanceof Wait.UpTo upTo ? upTo.nanos() : isTry ? 0 : Nanos.FOREVER;
    retries = new Retries(cell.core.retryTimeout);
    decidedBy = Loop.now() + wait + cell.core.retryTimeout;
    // A client's first connection has its own timeouts, because its name lookup may be slow.
    boolean isLimited = cell.links.view.hasConnected();
    long answerWithin = wait + (isTry || isLimited ? ANSWER_WITHIN : DECIDED_WITHIN);
    round = new Round(cell, request, answerWithin, this::tried);
    if (isLimited) {
      round.limitTo(wait + Math.max(cell.core.retryTimeout, DECIDED_WITHIN));
    }
  }

  /** Whether a try has ended that was sent, and wasn't refused with {@code applied=no}. */
  boolean mayHaveArrived() {
    return mayHaveArrived || round.wasResent();
  }

  private void tried(Outcome outcome) {
    long now = Loop.now();
    boolean tookLong = now - round.triedAt() >= WAITED_LONG;
    if (round.wasResent()) {
      retries.note(Certainty.UNKNOWN);
    }
    if (outcome instanceof Outcome.Decided decided) {
      round.cancel();
      onDecided.accept(decided, retries.certainty());
      return;
    }
    if (!isTry) {
      links.retrySoon();
    }
    if (outcome instanceof Outcome.Failed failed) {
      mayHaveArrived |= failed.certainty() == Certainty.UNKNOWN;
      if (tookLong && failed.certainty() == Certainty.UNKNOWN) {
        retries.waitedLong();
        mayBeCut = true;
      }
      retries.failed(failed);
      if (hasTimeAfter(0)) {
        round.tryNext();
      } else {
        fail(retries.over(retries.certainty()));
      }
    } else if (outcome instanceof Outcome.Passing passing) {
      mayHaveArrived |= passing.certainty() == Certainty.UNKNOWN;
      if (tookLong) {
        retries.waitedLong();
      }
      refused(passing, now);
    } else {
      noneLeft(now);
    }
  }

  private void refused(Outcome.Passing passing, long now) {
    mayBeCut = true;
    OptionalLong pause = retries.pauseAfter(passing, now);
    if (pause.isEmpty() || now >= decidedBy || !hasTimeAfter(pause.getAsLong())) {
      fail(retries.over(retries.certainty()));
    } else {
      round.beginAnewAfter(pause.getAsLong());
    }
  }

  private void noneLeft(long now) {
    if (now >= decidedBy || !hasTimeAfter(Round.PAUSE)) {
      fail(retries.over(retries.certainty()));
    } else if (mayBeCut && retries.certainty() == Certainty.UNKNOWN) {
      // All connections can break at one moment although the servers are there.
      mayBeCut = false;
      round.beginAnewAfter(Round.PAUSE);
    } else {
      fail(retries.unreachable());
    }
  }

  /** A try at the last moment would only turn a certain refusal into an unknown outcome. */
  private boolean hasTimeAfter(long pause) {
    return round.timeLeft() > pause + Round.PAUSE;
  }

  private void fail(KunciException error) {
    round.cancel();
    onError.accept(error);
  }
}
