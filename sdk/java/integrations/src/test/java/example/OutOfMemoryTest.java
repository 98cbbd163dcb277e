package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import kunci.client.Client;
import kunci.client.KunciException;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests a client in a process whose heap is really full. */
@ExtendWith(KunciExtension.class)
class OutOfMemoryTest extends WithProcesses {
  /** Holds a lock and waits for it, and keeps the heap full until the client's loop has failed. */
  static final class Leak {
    private static Object[] leaked;

    public static void main(String[] arguments) throws Exception {
      Client client = Client.connect(arguments[0]);
      var request = client.lock("r").ttl(Duration.ofHours(1)).renewEvery(Duration.ofMillis(100));
      var lost = request.acquire().lost();
      var waiter = request.acquireAsync().handle((lock, error) -> ((KunciException) error).kind());
      while (client.status("r").queueLength() == 0) {
        Thread.sleep(10);
      }
      Thread loop =
          Thread.getAllStackTraces().keySet().stream()
              .filter(thread -> thread.getName().equals("kunci-io"))
              .findAny()
              .orElseThrow();
      // A working loop never sleeps.
      while (loop.isAlive() && loop.getState() != Thread.State.TIMED_WAITING) {
        fillHeap();
      }
      leaked = null;
      System.out.println(lost.get() + " " + waiter.get());
    }

    private static void fillHeap() {
      try {
        while (true) {
          leaked = new Object[] {leaked};
        }
      } catch (OutOfMemoryError full) {
        // This is the aim.
      }
    }
  }

  @Test
  void holdersAndWaitersAreToldOnceThereIsMemoryAgain(TestServer kunci) throws Exception {
    variables.put("JAVA_TOOL_OPTIONS", "-Xmx16m");
    assertEquals("CLIENT_GONE CLOSED", outputOf(java(Leak.class, kunci.endpoint())));
  }
}
