import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.provider.redis.jedis4.JedisLockProvider;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import redis.clients.jedis.JedisPool;

/** ShedLock's Redis provider under the tests that ShedLock publishes for every provider. */
class ShedLockOnJedis extends AbstractExtensibleLockProviderIntegrationTest {
  private static final JedisPool POOL = new JedisPool(Ground.HOST, Ground.PORT);

  /** Those tests use the same few names, so each gets an environment of its own. */
  private final String environment = Ground.fresh("shedlock");

  private final ExtensibleLockProvider provider = new JedisLockProvider(POOL, environment);

  @Override
  protected ExtensibleLockProvider getLockProvider() {
    return provider;
  }

  @Override
  protected void assertLocked(String name) {
    assertTrue(isHeld(name), name + " is free");
  }

  @Override
  protected void assertUnlocked(String name) {
    assertFalse(isHeld(name), name + " is held");
  }

  private boolean isHeld(String name) {
    try (var jedis = POOL.getResource()) {
      return jedis.get("job-lock:" + environment + ":" + name) != null;
    }
  }
}
