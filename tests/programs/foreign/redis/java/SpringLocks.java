import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.RedisTemplate;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.integration.redis.util.RedisLockRegistry.RedisLockType;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;
import org.springframework.scheduling.concurrent.SimpleAsyncTaskScheduler;

/** Spring Integration's RedisLockRegistry on Lettuce, with both of its ways to wait. */
@Execution(ExecutionMode.CONCURRENT)
class SpringLocks {
  private static List<LettuceConnectionFactory> factories;

  @BeforeAll
  @Timeout(90)
  static void connect() {
    factories = Lettuce.CLIENTS;
  }

  @Test
  void theDefaultTemplateLocksItsSerializedKey() {
    var template = new RedisTemplate<String, String>();
    template.setConnectionFactory(factories.get(0));
    template.afterPropertiesSet();
    String key = "lock:order:" + UUID.randomUUID();
    assertTrue(template.opsForValue().setIfAbsent(key, "first"));
    assertFalse(template.opsForValue().setIfAbsent(key, "second"));
    assertEquals(-1L, template.getExpire(key));
    assertTrue(template.delete(key));
  }

  abstract static class Kind extends LockChecks {
    private final RedisLockType type;

    Kind(RedisLockType type) {
      this.type = type;
    }

    private RedisLockRegistry registry(int client, Duration ttl) {
      var registry = new RedisLockRegistry(factories.get(client), name, ttl.toMillis());
      registry.setRedisLockType(type);
      return registry;
    }

    @Override
    Contender contender(int client, Duration ttl) {
      var registry = registry(client, ttl);
      registry.setRenewalTaskScheduler(new SimpleAsyncTaskScheduler());
      return Contender.of(registry.obtain("lock"));
    }

    @Test
    void whoLostItCanNeitherRenewNorUnlockIt() throws Exception {
      var registry = registry(0, Duration.ofSeconds(1));
      Lock first = registry.obtain("lock"), second = registry(1, LONG).obtain("lock");
      first.lock();
      // No message tells of a lock that ended, so the rival asks again.
      Ground.until("the end of the lock", () -> second.tryLock(200, TimeUnit.MILLISECONDS));
      assertThrows(IllegalStateException.class, () -> registry.renewLock("lock"));
      assertThrows(RuntimeException.class, first::unlock);
      assertFalse(contender(2, LONG).tryLock());
      second.unlock();
    }

    @Test
    void aLeaderStaysUntilItStops() throws Exception {
      var first = new LockRegistryLeaderInitiator(registry(0, SHORT));
      var second = new LockRegistryLeaderInitiator(registry(1, SHORT));
      first.start();
      Ground.until("a leader", first.getContext()::isLeader);
      second.start();
      whileHolding(() -> assertTrue(first.getContext().isLeader() && !second.getContext().isLeader(), "the leader changed"));
      first.stop();
      Ground.until("the next leader", second.getContext()::isLeader);
      second.stop();
    }
  }

  @Nested
  class Spin extends Kind {
    Spin() {
      super(RedisLockType.SPIN_LOCK);
    }
  }

  @Nested
  class PubSub extends Kind {
    PubSub() {
      super(RedisLockType.PUB_SUB_LOCK);
    }
  }
}
