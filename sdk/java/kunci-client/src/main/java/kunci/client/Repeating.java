package kunci.client;

import java.util.function.Predicate;

/**
 * Repeats a release or a cancel once a second for as long as its session is kept, because a lease
 * in such a session never expires. It runs on the loop, and no close waits for it.
 */
final class Repeating {
  private static final long EVERY = Nanos.SECOND;

  private final Cell cell;
  private final SessionProof session;
  private final Predicate<Answer> settles;
  private final Round round;

  private Repeating(Cell cell, Request request, SessionProof session, Predicate<Answer> settles) {
    this.cell = cell;
    this.session = session;
    this.settles = settles;
    round = new Round(cell, request, EVERY, this::tried);
  }

  /** Goes on until {@code settles} accepts an answer. It does nothing if the session is null. */
  static void start(Cell cell, Request request, SessionProof session, Predicate<Answer> settles) {
    if (cell.sessions.isKept(session)) {
      new Repeating(cell, request, session, settles).round.beginAnewAfter(Round.PAUSE);
    }
  }

  private void tried(Outcome outcome) {
    if (!cell.sessions.isKept(session)
        || (outcome instanceof Outcome.Decided decided && settles.test(decided.answer()))) {
      round.cancel();
    } else {
      round.beginAnewAfter(Math.max(0, round.triedAt() + EVERY - Loop.now()));
    }
  }
}
