package kunci.client;

import java.util.concurrent.CompletableFuture;

/**
 * Releases leases, and cancels requests that may have been granted. In a session, what a caller has
 * waited for in vain goes on in the background. It runs on the loop.
 */
final class Releases {
  private Releases() {}

  static void release(Cell cell, Request.Release request, CompletableFuture<Void> done) {
    warnAtFailure(cell, request.resource(), request.session(), done);
    send(cell, request, done);
  }

  /** Does the same with a future of its own, for which a close waits. */
  static CompletableFuture<Void> release(Cell cell, Request.Release request) {
    CompletableFuture<Void> done = cell.core.track(new CompletableFuture<>());
    release(cell, request, done);
    return done;
  }

  /**
   * Cancels a request that nobody waits for, and releases its grant if that came first and nobody
   * can repeat the request.
   */
  static void takeBack(Cell cell, Choices.Wanted wanted, Request.Acquire request) {
    CompletableFuture<Void> done = cell.core.track(new CompletableFuture<>());
    warnAtFailure(cell, request.resource(), request.session(), done);
    var cancel = new Request.Cancel(request.resource(), request.requestId(), request.owner());
    Runnable repeat = () -> repeat(cell, cancel, request);
    Insisting.ask(
        cell,
        cancel,
        undecided(repeat, done),
        decided -> {
          if (decided.answer() instanceof Answer.Granted grant && !wanted.mayBeRepeated()) {
            send(cell, request.releaseOf(grant), done);
            return;
          }
          if (!settles(decided.answer())) {
            repeat.run();
          }
          done.complete(null);
        });
  }

  private static void send(Cell cell, Request.Release request, CompletableFuture<Void> done) {
    Insisting.ask(
        cell,
        request,
        undecided(() -> repeat(cell, request), done),
        decided -> {
          if (decided.answer() instanceof Answer.Released) {
            done.complete(null);
            return;
          }
          if (request.closing().cause() != null && refusesClose(request, decided.answer())) {
            // A node of an older version knows no cause.
            send(cell, request.withoutClose(), done);
            return;
          }
          KunciException error = Errors.ofHolder(request.resource(), decided.answer());
          if (refusesClose(request, decided.answer())) {
            release(cell, request.withoutClose())
                .whenComplete((none, logged) -> done.completeExceptionally(error));
            return;
          }
          if (!settles(decided.answer())) {
            repeat(cell, request);
          }
          done.completeExceptionally(error);
        });
  }

  /** Returns a future whose failure starts the repetition, and then fails {@code done}. */
  private static CompletableFuture<Void> undecided(Runnable repeat, CompletableFuture<Void> done) {
    var undecided = new CompletableFuture<Void>();
    undecided.whenComplete(
        (none, error) -> {
          repeat.run();
          done.completeExceptionally(error);
        });
    return undecided;
  }

  /** Releases a lease in the background if it is in a session. */
  static void repeat(Cell cell, Request.Release request) {
    Repeating.start(
        cell,
        request,
        request.session(),
        answer -> {
          if (refusesClose(request, answer)) {
            repeat(cell, request.withoutClose());
            return true;
          }
          return settles(answer);
        });
  }

  private static void repeat(Cell cell, Request.Cancel cancel, Request.Acquire request) {
    Repeating.start(
        cell,
        cancel,
        request.session(),
        answer -> {
          if (answer instanceof Answer.Granted grant) {
            repeat(cell, request.releaseOf(grant));
            return true;
          }
          return settles(answer);
        });
  }

  /**
   * Whether an answer says that the lease or the request is over. A redirect doesn't, because a
   * node that is cut off may send it from an old table.
   */
  private static boolean settles(Answer answer) {
    return answer instanceof Answer.Released
        || answer instanceof Answer.Cancelled
        || answer.ending().isPresent();
  }

  private static boolean refusesClose(Request.Release request, Answer answer) {
    return !request.closing().equals(Closing.NONE) && Errors.of(answer).kind() == ErrorKind.INVALID;
  }

  private static void warnAtFailure(
      Cell cell, String resource, SessionProof session, CompletableFuture<Void> done) {
    done.whenComplete(
        (none, error) -> {
          // After an invalid release a plain one has followed, which warns for itself.
          if (error instanceof KunciException e
              && e.kind() != ErrorKind.LOST
              && e.kind() != ErrorKind.INVALID) {
            String end =
                cell.sessions.isKept(session) ? "a server accepts its release" : "it expires";
            cell.core.workers.warn(
                "a lease of " + resource + " may last until " + end + ": " + error.getMessage());
          }
        });
  }
}
