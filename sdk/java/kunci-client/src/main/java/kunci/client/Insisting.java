package kunci.client;

import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * Repeats a request that doesn't queue every 200 ms until a server decides it, for 5 s at most. It
 * runs on the loop.
 */
final class Insisting {
  static final long BUDGET = 5 * Nanos.SECOND;
  private static final long ANSWER_WITHIN = Nanos.SECOND;

  private final Patience patience = new Patience(BUDGET);
  private final Consumer<Outcome.Decided> onDecided;
  private final Round round;
  private final Loop.Timer budget;
  private final long endsAt = Loop.now() + BUDGET;

  private Insisting(
      Core core,
      Request request,
      CompletableFuture<?> result,
      Consumer<Outcome.Decided> onDecided) {
    this.onDecided = onDecided;
    round = new Round(core, request, ANSWER_WITHIN, this::tried);
    budget =
        core.loop.timer(
            () -> {
              round.cancel();
              result.completeExceptionally(
                  patience.over(
                      request instanceof Request.Query
                          ? Certainty.NOT_APPLIED
                          : patience.certaintyWith(round)));
            });
  }

  /** Passes the decision on, or fails {@code result} when there is none in time. */
  static void ask(
      Core core,
      Request request,
      CompletableFuture<?> result,
      Consumer<Outcome.Decided> onDecided) {
    Insisting insisting = new Insisting(core, request, result, onDecided);
    insisting.round.tryNext();
  }

  private void tried(Outcome outcome) {
    if (outcome instanceof Outcome.Decided decided) {
      budget.cancel();
      round.cancel();
      onDecided.accept(decided);
      return;
    }
    // The first try and its redirects end within the budget, so most requests need no timer for it.
    budget.ringBy(endsAt);
    if (outcome instanceof Outcome.Failed failed) {
      patience.failed(failed);
      round.tryNext();
    } else {
      if (outcome instanceof Outcome.Passing passing) {
        patience.refused(passing);
      }
      round.beginAnewAfter(Round.PAUSE);
    }
  }
}
