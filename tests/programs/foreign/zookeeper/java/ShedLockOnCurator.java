import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Instant;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.zookeeper.curator.ZookeeperCuratorLockProvider;
import net.javacrumbs.shedlock.test.support.AbstractLockProviderIntegrationTest;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;

/** The tests that ShedLock publishes for every provider, with its provider for ZooKeeper. */
class ShedLockOnCurator extends AbstractLockProviderIntegrationTest {
  private static final CuratorFramework CLIENT = CuratorFrameworkFactory.newClient(Ground.HOST + ":" + Ground.PORT, new RetryOneTime(100));

  static {
    CLIENT.start();
  }

  private final String parent = "/" + Ground.fresh("shedlock");

  @Override
  protected LockProvider getLockProvider() {
    return new ZookeeperCuratorLockProvider(CLIENT, parent);
  }

  @Override
  protected void assertLocked(String name) {
    assertTrue(isHeld(name), name + " is free");
  }

  @Override
  protected void assertUnlocked(String name) {
    assertFalse(isHeld(name), name + " is held");
  }

  /** A lock's node holds the time at which the lock ends. */
  private boolean isHeld(String name) {
    byte[] end = assertDoesNotThrow(() -> CLIENT.getData().forPath(parent + "/" + name));
    return Instant.parse(new String(end, UTF_8)).isAfter(Instant.now());
  }
}
