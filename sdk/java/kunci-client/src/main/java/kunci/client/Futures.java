package kunci.client;

import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.function.Consumer;

/**
 * Brings results from the loop to callers, and cancellations back.
 *
 * <p>The loop completes <em>inner</em> futures, which programs never see. Whoever fails to hand a
 * value on, because the receiver has given up, discards it; so a lock always has one keeper.
 */
final class Futures {
  private Futures() {}

  static void checkInterrupt() throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
  }

  /** Waits for a result that comes in bounded time. The interrupt status stays as it is. */
  static <T> T join(CompletableFuture<T> inner) {
    try {
      return inner.join();
    } catch (CompletionException e) {
      throw fromHere(e.getCause());
    }
  }

  /** Waits for a result, and gives it up at an interrupt. */
  static <T> T await(CompletableFuture<T> inner, Consumer<T> discard) throws InterruptedException {
    try {
      return inner.get();
    } catch (InterruptedException e) {
      inner.cancel(false);
      inner.thenAccept(discard);
      throw e;
    } catch (ExecutionException e) {
      throw fromHere(e.getCause());
    }
  }

  /** Returns a future for a program, whose continuations run on a worker. */
  static <T> CompletableFuture<T> relay(
      CompletableFuture<T> inner, Executor workers, Consumer<T> discard) {
    CompletableFuture<T> outer = cancelling(inner);
    inner.whenCompleteAsync(
        (value, error) -> {
          if (error != null) {
            outer.completeExceptionally(
                error instanceof CompletionException ? error.getCause() : error);
          } else if (!outer.complete(value)) {
            discard.accept(value);
          }
        },
        workers);
    return outer;
  }

  /** Returns a future for a program, which is cancelled when the event can't happen any more. */
  static <T> CompletableFuture<T> signal(CompletableFuture<Optional<T>> event, Executor workers) {
    var outer = new CompletableFuture<T>();
    // A new future has no continuations, so this thread may complete it.
    event.thenAcceptAsync(
        value -> value.ifPresentOrElse(outer::complete, () -> outer.cancel(false)),
        event.isDone() ? Runnable::run : workers);
    return outer;
  }

  /** Turns the refusal of a try into an empty result. */
  static <T> CompletableFuture<Optional<T>> unlessTaken(
      CompletableFuture<T> inner, Consumer<T> discard) {
    CompletableFuture<Optional<T>> tried = cancelling(inner);
    inner.whenComplete(
        (value, error) -> {
          if (Errors.isTaken(error)) {
            tried.complete(Optional.empty());
          } else if (error != null) {
            tried.completeExceptionally(error);
          } else if (!tried.complete(Optional.of(value))) {
            discard.accept(value);
          }
        });
    return tried;
  }

  static <T> void forward(CompletionStage<? extends T> from, CompletableFuture<T> to) {
    from.whenComplete(
        (value, error) -> {
          if (error == null) {
            to.complete(value);
          } else {
            to.completeExceptionally(error);
          }
        });
  }

  /** A program's stage may refuse the methods of a future. Then this returns a copy. */
  static Future<?> of(Object futureOrStage) {
    try {
      var future = (Future<?>) futureOrStage;
      future.isDone();
      return future;
    } catch (ClassCastException | UnsupportedOperationException onlyAStage) {
      var copy = new CompletableFuture<Object>();
      forward((CompletionStage<?>) futureOrStage, copy);
      return copy;
    }
  }

  static Object getUninterruptibly(Future<?> future) throws ExecutionException {
    try {
      return future.get();
    } catch (InterruptedException e) {
      try {
        return getUninterruptibly(future);
      } finally {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * Gives an error the stack trace of the caller, because that of the loop tells a program nothing.
   */
  static RuntimeException fromHere(Throwable error) {
    if (error instanceof KunciException known) {
      known.fillInStackTrace();
      return known;
    }
    return new CompletionException(error);
  }

  /** Returns a future whose completion cancels {@code inner}. */
  static <T> CompletableFuture<T> cancelling(CompletableFuture<?> inner) {
    var outer = new CompletableFuture<T>();
    outer.whenComplete((value, error) -> inner.cancel(false));
    return outer;
  }
}
