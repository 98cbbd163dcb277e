import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import kunci.client.Client;
import kunci.client.KunciException;
import kunci.client.LockRequest;
import kunci.client.Retry;

/** The command {@code hold} of {@code contributing/conformance.md}. Its client stays open. */
final class Hold {
  private final Command command;
  private final Work work;
  private Client client;

  Hold(Command command) {
    this.command = command;
    work = new Work(command);
  }

  /** Returns the last report, which is the command's response. */
  String run() throws IOException, InterruptedException {
    String outcome = outcome();
    return "ended " + System.nanoTime() + " " + outcome;
  }

  private String outcome() throws IOException, InterruptedException {
    while (true) {
      Work.report("asking", "");
      try {
        return attempt() ? "ok" : "done";
      } catch (KunciException e) {
        if (work.hasStarted() || e.retry() == Retry.NEVER) {
          return "error " + Driver.describe(e);
        }
        Work.report("retrying", Driver.kind(e));
        Thread.sleep(250);
      }
    }
  }

  /** Returns whether the work ran. */
  private boolean attempt() throws IOException, InterruptedException {
    String way = command.text("way");
    if (client == null) {
      Client.Builder builder =
          Client.builder().owner(command.text("owner")).sessions(way.equals("session"));
      command.find("token_file").map(Path::of).ifPresent(builder::accessTokenFile);
      client = builder.connect(command.text("endpoints"));
    }
    LockRequest request = command.withOptions(client.lock(command.text("key")));
    if (way.equals("once")) {
      Duration atLeast = command.has("at_least") ? command.time("at_least") : Duration.ofMillis(1);
      // The table judges when the lock passes on, which a pause or a bound would delay.
      LockRequest job = request.failIfBusy().attempts(1000).retryAfter(Duration.ZERO);
      return job.runOnce(atLeast, lock -> work.run(client, lock));
    }
    request.run(lock -> work.run(client, lock));
    return true;
  }
}
