package example;

import java.time.Duration;
import kunci.client.Client;

/**
 * A program for the crontab of each machine. One of them does the work, and another if that fails.
 */
public final class NightlyJob {
  private NightlyJob() {}

  public static void main(String[] arguments) throws InterruptedException {
    Client.shared()
        .lock("nightly")
        .every(Duration.ofDays(1))
        .runOnce(lock -> System.out.println("report under token " + lock.token()));
  }
}
