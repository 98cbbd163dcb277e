import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.LockLostException;
import kunci.client.LockState;

/**
 * A worker that starts nothing new while its lock is uncertain, and stops in the middle of a step
 * when the lock is lost.
 *
 * <p>Run {@code java -cp kunci-client-0.5.0.jar CarefulWorker.java NAME LEDGER STEPS}, with the
 * cluster's addresses in {@code KUNCI_ENDPOINTS}. The exit code is 3 when the lock was lost.
 */
final class CarefulWorker {
  private CarefulWorker() {}

  public static void main(String[] arguments) throws IOException, InterruptedException {
    if (arguments.length != 3) {
      System.err.println("expected a name, a file and a number of steps: `one ledger.txt 100`");
      System.exit(2);
    }
    String name = arguments[0];
    Path ledger = Path.of(arguments[1]);
    int steps = Integer.parseInt(arguments[2]);

    try (Client client = Client.builder().owner(name).connect()) {
      // A loss interrupts the work. Nobody has to ask, and no server has to answer.
      client.lock("orders/42").run(lock -> work(lock, ledger, steps));
      System.out.println(name + " has finished");
    } catch (LockLostException e) {
      System.out.println(name + " stops: " + e.getMessage());
      System.exit(3);
    }
  }

  private static void work(HeldLock lock, Path ledger, int steps)
      throws IOException, InterruptedException {
    System.out.println(lock.owner() + " works under token " + lock.token());
    for (int step = 1; step <= steps; step++) {
      if (lock.state() == LockState.UNCERTAIN) {
        System.out.println(lock.owner() + " starts nothing new: no renewal gets through");
      }
      // This reads the clock, so a process that wakes up after an hour learns of its loss here.
      lock.awaitCertain();
      // A process can still be paused between that check and this write. Only a resource that
      // compares the token closes the gap, and a file compares nothing: see docs/fencing.md.
      Files.writeString(
          ledger,
          lock.token() + " " + lock.owner() + " " + step + "\n",
          StandardOpenOption.CREATE,
          StandardOpenOption.APPEND);
      Thread.sleep(100);
    }
  }
}
