package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import kunci.client.Client;
import kunci.client.Hooks;
import org.junit.jupiter.api.Test;

/** Whoever sees the result of a returned future sees the release. */
class ReturnedFutureTest extends WithServer {
  /** Exits in a stage of its future, which runs before the client's own. */
  static class ExitingProgram {
    public static void main(String[] endpoints) throws InterruptedException {
      var work = new CompletableFuture<Void>();
      Client.connect(endpoints)
          .lock("r")
          .ttl(HOUR)
          .call(lock -> work)
          .thenRun(() -> System.exit(0));
      work.complete(null);
    }
  }

  @Test
  void aLaterStageOfTheBodysOwnFutureFindsTheLockFree() throws Exception {
    Client other = kunci.client();
    var work = new CompletableFuture<Void>();
    assertSame(work, request.call(lock -> work));
    var isHeld = work.thenApply(none -> other.status("r").isHeld());
    work.complete(null);
    assertFalse(isHeld.get());

    var next = new CompletableFuture<Void>();
    var taken = request.call(lock -> next).thenApply(none -> request.tryAcquire());
    next.complete(null);
    taken.get().orElseThrow().release();
  }

  @Test
  void eachTryAfterTheResultOfATaskSucceeds() throws Exception {
    for (int round = 0; round < 20; round++) {
      request.call(lock -> new FutureTask<>(() -> 1)).run();
      request.tryAcquire().orElseThrow().release();
    }
  }

  @Test
  void aCloseAndTheExitWaitForTheRelease() throws Exception {
    Client holder = kunci.client();
    var work = new CompletableFuture<Void>();
    var releases =
        holder
            .lock("s")
            .call(lock -> work)
            .thenRun(holder::close)
            .thenApply(none -> sent(Operation.RELEASE));
    work.complete(null);
    assertEquals(1, releases.get().size());

    String java = ProcessHandle.current().info().command().orElseThrow();
    String path = System.getProperty("java.class.path");
    var program =
        new ProcessBuilder(
            java,
            "-XX:TieredStopAtLevel=1",
            "-cp",
            path,
            ExitingProgram.class.getName(),
            kunci.endpoint());
    assertEquals(0, program.start().waitFor());
    assertFalse(isHeld());
  }

  @Test
  void aHookMayAskForTheStatusDuringTheRelease() throws Exception {
    Hooks hooks =
        new Hooks() {
          @Override
          public void onRelease(String resource, Duration held) {
            isHeld();
          }
        };
    Client holder = kunci.client(options -> options.hooks(hooks));
    holder.lock("r").call(lock -> new CompletableFuture<Void>()).complete(null);
    assertFalse(isHeld());
  }

  @Test
  void futuresInAListAreOnlyValues() throws Exception {
    var timedOut = CompletableFuture.failedFuture(new TimeoutException());
    request.call(lock -> List.of(timedOut, new CompletableFuture<Void>()));
    assertFalse(isHeld());
  }
}
