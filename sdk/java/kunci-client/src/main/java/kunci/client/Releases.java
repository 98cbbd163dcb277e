package kunci.client;

import java.util.concurrent.CompletableFuture;

/** Releases leases, and cancels requests that may have been granted. It runs on the loop. */
final class Releases {
  private Releases() {}

  static void release(Core core, Request.Release request, CompletableFuture<Void> done) {
    warnAtFailure(core, request.resource(), done);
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
    warnAtFailure(core, request.resource(), done);
    Insisting.ask(
        core,
        new Request.Cancel(request.resource(), request.requestId(), request.owner()),
        done,
        decided -> {
          if (decided.answer() instanceof Answer.Granted grant && !wanted.mayBeRepeated()) {
            send(core, new Request.Release(request.resource(), grant.leaseId()), done);
          } else {
            done.complete(null);
          }
        });
  }

  private static void send(Core core, Request.Release request, CompletableFuture<Void> done) {
    Insisting.ask(
        core,
        request,
        done,
        decided -> {
          if (decided.answer() instanceof Answer.Released) {
            done.complete(null);
            return;
          }
          KunciException error = Errors.ofHolder(request.resource(), decided.answer());
          if (error.kind() == ErrorKind.INVALID && request.close() > 0) {
            release(core, new Request.Release(request.resource(), request.leaseId()))
                .whenComplete((none, logged) -> done.completeExceptionally(error));
          } else {
            done.completeExceptionally(error);
          }
        });
  }

  private static void warnAtFailure(Core core, String resource, CompletableFuture<Void> done) {
    done.whenComplete(
        (none, error) -> {
          // After an invalid release a plain one has followed, which warns for itself.
          if (error instanceof KunciException e
              && e.kind() != ErrorKind.LOST
              && e.kind() != ErrorKind.INVALID) {
            core.workers.warn(
                "a lease of " + resource + " may last until it expires: " + error.getMessage());
          }
        });
  }
}
