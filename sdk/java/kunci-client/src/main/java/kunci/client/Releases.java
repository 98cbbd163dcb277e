package kunci.client;

import java.util.concurrent.CompletableFuture;

/**
 * Releases leases, and cancels requests that may have been granted. In a session, what a caller has
 * waited for in vain goes on in the background. It runs on the loop.
 */
final class Releases {
  private Releases() {}

  static void release(Core core, Request.Release request, CompletableFuture<Void> done) {
    warnAtFailure(core, request.resource(), request.session(), done);
    send(core, request, done);
  }

  /** Does the same with a future of its own, for which a close waits. */
  static CompletableFuture<Void> release(Core core, Request.Release request) {
    CompletableFuture<Void> done = core.track(new CompletableFuture<>());
    release(core, request, done);
    return done;
  }

  /**
   * Cancels a request that nobody waits for, and releases its grant if that came first and nobody
   * can repeat the request.
   */
  static void takeBack(Core core, Choices.Wanted wanted, Request.Acquire request) {
    CompletableFuture<Void> done = core.track(new CompletableFuture<>());
    warnAtFailure(core, request.resource(), request.session(), done);
    var cancel = new Request.Cancel(request.resource(), request.requestId(), request.owner());
    Runnable repeat = () -> repeat(core, cancel, request);
    Insisting.ask(
        core,
        cancel,
        undecided(repeat, done),
        decided -> {
          if (decided.answer() instanceof Answer.Granted grant && !wanted.mayBeRepeated()) {
            send(core, request.releaseOf(grant), done);
            return;
          }
          if (!settles(decided.answer())) {
            repeat.run();
          }
          done.complete(null);
        });
  }

  private static void send(Core core, Request.Release request, CompletableFuture<Void> done) {
    Insisting.ask(
        core,
        request,
        undecided(() -> repeat(core, request), done),
        decided -> {
          if (decided.answer() instanceof Answer.Released) {
            done.complete(null);
            return;
          }
          KunciException error = Errors.ofHolder(request.resource(), decided.answer());
          if (refusesClose(request, decided.answer())) {
            release(core, request.withoutClose())
                .whenComplete((none, logged) -> done.completeExceptionally(error));
            return;
          }
          if (!settles(decided.answer())) {
            repeat(core, request);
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
  static void repeat(Core core, Request.Release request) {
    Repeating.start(
        core,
        request,
        request.session(),
        answer -> {
          if (refusesClose(request, answer)) {
            repeat(core, request.withoutClose());
            return true;
          }
          return settles(answer);
        });
  }

  private static void repeat(Core core, Request.Cancel cancel, Request.Acquire request) {
    Repeating.start(
        core,
        cancel,
        request.session(),
        answer -> {
          if (answer instanceof Answer.Granted grant) {
            repeat(core, request.releaseOf(grant));
            return true;
          }
          return settles(answer);
        });
  }

  /** Whether an answer says that the lease or the request is over. */
  private static boolean settles(Answer answer) {
    return answer instanceof Answer.Released
        || answer instanceof Answer.Cancelled
        || answer.ending().isPresent();
  }

  private static boolean refusesClose(Request.Release request, Answer answer) {
    return request.close() > 0 && Errors.of(answer).kind() == ErrorKind.INVALID;
  }

  private static void warnAtFailure(
      Core core, String resource, SessionProof session, CompletableFuture<Void> done) {
    done.whenComplete(
        (none, error) -> {
          // After an invalid release a plain one has followed, which warns for itself.
          if (error instanceof KunciException e
              && e.kind() != ErrorKind.LOST
              && e.kind() != ErrorKind.INVALID) {
            String end =
                core.sessions.isKept(session) ? "a server accepts its release" : "it expires";
            core.workers.warn(
                "a lease of " + resource + " may last until " + end + ": " + error.getMessage());
          }
        });
  }
}
