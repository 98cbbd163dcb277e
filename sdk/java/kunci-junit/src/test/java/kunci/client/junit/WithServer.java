package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.function.BooleanSupplier;
import kunci.client.Client;
import kunci.client.LockRequest;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.extension.ExtendWith;

/** Gives each test a real server and a client. The time limit of the test ends every wait. */
@ExtendWith(KunciExtension.class)
abstract class WithServer {
  static final Duration HOUR = Duration.ofHours(1);

  TestServer kunci;
  Client client;
  LockRequest request;

  /** A call on a thread of its own. */
  record Background<T>(Thread thread, Future<T> result) {
    static <T> Background<T> start(Callable<T> call) {
      FutureTask<T> task = new FutureTask<>(call);
      Thread thread = new Thread(task);
      thread.start();
      return new Background<>(thread, task);
    }
  }

  @BeforeEach
  void connect(TestServer server) {
    kunci = server;
    client = server.client();
    request = client.lock("r").ttl(HOUR);
  }

  static void eventually(BooleanSupplier condition) throws InterruptedException {
    while (!condition.getAsBoolean()) {
      Thread.sleep(10);
    }
  }

  static Throwable errorOf(Future<?> result) {
    return assertThrows(ExecutionException.class, result::get).getCause();
  }

  boolean isHeld() {
    return client.status("r").isHeld();
  }

  void awaitWaiters(int count) throws InterruptedException {
    eventually(() -> client.status("r").queueLength() == count);
  }

  List<JournalEntry> sent(Operation operation) {
    return kunci.journal().stream().filter(entry -> entry.operation() == operation).toList();
  }
}
