package example;

import kunci.client.Client;

/**
 * A program that the crontab of each machine starts at {@code 0 3 * * *}. One of them does the
 * work, and another if that fails.
 */
public final class NightlyJob {
  private NightlyJob() {}

  public static void main(String[] arguments) throws InterruptedException {
    Client.shared()
        .lock("nightly")
        .cron("0 3 * * *")
        .runOnce(lock -> System.out.println("report under token " + lock.token()));
  }
}
