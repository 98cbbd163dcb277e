package kunci.client;

import java.util.concurrent.CompletableFuture;

/**
 * Repeats the release that says that a job is done, until a server answers it or the lease's
 * deadline has passed. Without that release the job would run again. It runs on the loop.
 */
final class SuccessReport {
  private final Cell cell;
  private final Request.Release request;
  private final long deadline;
  private final CompletableFuture<Void> recorded;
  private final Round round;
  private String lastFailure = "no answer came";

  private SuccessReport(
      Cell cell, Request.Release request, long deadline, CompletableFuture<Void> recorded) {
    this.cell = cell;
    this.request = request;
    this.deadline = deadline;
    this.recorded = recorded;
    round = new Round(cell, request, Insisting.ANSWER_WITHIN, this::tried);
  }

  /** The deadline is a time of the lease clock. */
  static void send(
      Cell cell, Request.Release request, long deadline, CompletableFuture<Void> recorded) {
    new SuccessReport(cell, request, deadline, recorded).round.tryNext();
  }

  private void tried(Outcome outcome) {
    if (outcome instanceof Outcome.Decided decided) {
      answered(decided.answer());
      return;
    }
    if (outcome instanceof Outcome.Failed failed) {
      lastFailure = failed.why();
    } else if (outcome instanceof Outcome.Passing passing) {
      lastFailure = passing.why();
    }
    goOn(/* mayHurry= */ outcome instanceof Outcome.Failed);
  }

  private void answered(Answer answer) {
    if (answer instanceof Answer.Released) {
      round.cancel();
      recorded.complete(null);
      return;
    }
    KunciException error = Errors.ofHolder(request.resource(), answer);
    if (error.retry() == Retry.AFTER) {
      lastFailure = error.getMessage();
      goOn(/* mayHurry= */ false);
    } else {
      fail(error.getMessage());
    }
  }

  private void goOn(boolean mayHurry) {
    if (cell.clock.now() >= deadline) {
      fail("no server confirmed its release before the lease's deadline: " + lastFailure);
    } else if (mayHurry) {
      round.tryNext();
    } else {
      round.beginAnewAfter(Round.PAUSE);
    }
  }

  private void fail(String why) {
    round.cancel();
    Releases.repeat(cell, request);
    recorded.completeExceptionally(Errors.unrecorded(request.resource(), why));
  }
}
