import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.atomic.AtomicReference;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import org.junit.jupiter.api.Test;

/** The tests that ShedLock publishes for every provider, and one of a lock that is extended again and again. */
abstract class ShedLockChecks extends AbstractExtensibleLockProviderIntegrationTest {
  /** Those tests use the same few names, so each gets an environment of its own. */
  final String environment = Ground.fresh("shedlock");

  /** A provider in `environment`, on the connections of client 0 or 1. */
  abstract ExtensibleLockProvider provider(int client);

  abstract boolean exists(String key);

  @Override
  protected ExtensibleLockProvider getLockProvider() {
    return provider(0);
  }

  @Override
  protected void assertLocked(String name) {
    assertTrue(exists("job-lock:" + environment + ":" + name), name + " is free");
  }

  @Override
  protected void assertUnlocked(String name) {
    assertFalse(exists("job-lock:" + environment + ":" + name), name + " is held");
  }

  private static LockConfiguration job() {
    return new LockConfiguration(Instant.now(), "job", LockChecks.SHORT, Duration.ZERO);
  }

  @Test
  void itIsKeptForThreeRenewalsBeyondItsTtl() throws Exception {
    var held = new AtomicReference<>(provider(0).lock(job()).orElseThrow());
    LockChecks.whileHolding(() -> {
      assertTrue(provider(1).lock(job()).isEmpty(), "a rival got it");
      held.set(held.get().extend(LockChecks.SHORT, Duration.ZERO).orElseThrow());
    });
    held.get().unlock();
    provider(1).lock(job()).orElseThrow().unlock();
  }
}
