package kunci.client;

import java.io.IOException;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Refuses an {@code atLeast} beyond the policy, with which every process would run the job. Any
 * thread may use it.
 */
final class AtLeastCheck {
  private static final long POLICY_WITHIN = 2 * Nanos.SECOND;

  private final Core core;

  /** The longest time that was compared with the policy. */
  private volatile long checked;

  AtLeastCheck(Core core) {
    this.core = core;
  }

  void check(long atLeast) throws InterruptedException {
    if (atLeast <= checked) {
      return;
    }
    long max = limit();
    if (atLeast > max) {
      throw Errors.invalid(
          "atLeast is %s, expected at most %s: use less, or raise closeMsMax with `kunci policy`"
              .formatted(Nanos.text(atLeast), Nanos.text(max)));
    }
    checked = atLeast;
  }

  private long limit() throws InterruptedException {
    var reading =
        new FutureTask<>(() -> new Reading(core, "").get("/policy", Map.of(), AtLeastCheck::parse));
    core.workers.execute(reading);
    try {
      return reading.get(POLICY_WITHIN, TimeUnit.NANOSECONDS);
    } catch (ExecutionException | TimeoutException unreadable) {
      // The client may lack the right, or the nodes may serve no HTTP.
      return Nanos.FOREVER;
    } finally {
      reading.cancel(true);
    }
  }

  private static long parse(HttpBody body) throws IOException, InterruptedException {
    var policy = new JsonObject(JsonObject.read(body.readAll()).get("policy", Map.class));
    return Nanos.ofMillis(policy.get("closeMsMax", Long.class));
  }
}
