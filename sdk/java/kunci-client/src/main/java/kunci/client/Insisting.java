package kunci.client;

import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * Repeats a request that doesn't queue every 200 ms until a server decides it, for 5 s at most. It
 * runs on the loop.
 */
final class Insisting {
  static final long BUDGET = 5 * Nanos.SECOND;
  static final long ANSWER_WITHIN = Nanos.SECOND;

  private final Retries retries = new Retries(BUDGET);
  private final Consumer<Outcome.Decided> onDecided;
  private final Request request;

  /** Null for a request that stays with its cell. */
  private final Routing routing;

  private final Loop.Timer budget;
  private final long endsAt = Loop.now() + BUDGET;
  private Cell cell;
  private Round round;

  private Insisting(
      Cell cell,
      Routing routing,
      Request request,
      CompletableFuture<?> result,
      Consumer<Outcome.Decided> onDecided) {
    this.cell = cell;
    this.routing = routing;
    this.request = request;
    this.onDecided = onDecided;
    round = new Round(cell, request, ANSWER_WITHIN, this::tried);
    budget = cell.loop.timer(() -> giveUp(result));
  }

  /** Passes the decision on, or fails {@code result} when there is none in time. */
  static void ask(
      Cell cell,
      Request request,
      CompletableFuture<?> result,
      Consumer<Outcome.Decided> onDecided) {
    new Insisting(cell, null, request, result, onDecided).round.tryNext();
  }

  /** Does the same at the cell that owns the resource, which the routing has afterwards. */
  static void askOwner(
      Routing routing,
      Request request,
      CompletableFuture<?> result,
      Consumer<Outcome.Decided> onDecided) {
    new Insisting(routing.cell(), routing, request, result, onDecided).round.tryNext();
  }

  private void tried(Outcome outcome) {
    if (outcome instanceof Outcome.Decided decided
        && (routing == null || decided.answer().redirect().isEmpty())) {
      budget.cancel();
      round.cancel();
      onDecided.accept(decided);
      return;
    }
    // The first try and its redirects end within the budget, so most requests need no timer for it.
    budget.ringBy(endsAt);
    if (outcome instanceof Outcome.Failed failed) {
      retries.failed(failed);
      round.tryNext();
    } else if (outcome instanceof Outcome.Passing passing) {
      retries.refused(passing);
      round.beginAnewAfter(Round.PAUSE);
    } else if (routing == null) {
      round.beginAnewAfter(Round.PAUSE);
    } else {
      reroute(outcome);
    }
  }

  /** Goes on after a redirect, or after every connection has failed. */
  private void reroute(Outcome outcome) {
    long pause = 0;
    if (outcome instanceof Outcome.Decided decided
        && decided.answer() instanceof Answer.Refused refusal) {
      if (routing.follow(refusal.redirect().orElseThrow())) {
        retries.refused(Outcome.Passing.from(refusal));
        pause = Round.PAUSE;
      }
    } else if (!routing.avoid()) {
      routing.beginAnew();
      pause = Round.PAUSE;
    }
    if (routing.cell() != cell) {
      round.cancel();
      cell = routing.cell();
      round = new Round(cell, request, ANSWER_WITHIN, this::tried);
    }
    round.beginAnewAfter(pause);
  }

  private void giveUp(CompletableFuture<?> result) {
    round.cancel();
    if (routing != null) {
      routing.forgetRoute();
    }
    result.completeExceptionally(
        retries.over(
            request instanceof Request.Query || request instanceof Request.CloseCheck
                ? Certainty.NOT_APPLIED
                : retries.certaintyWith(round)));
  }
}
