import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.baomidou.lock.LockInfo;
import com.baomidou.lock.LockTemplate;
import com.baomidou.lock.executor.RedisTemplateLockExecutor;
import com.baomidou.lock.spring.boot.autoconfigure.Lock4jProperties;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import org.springframework.data.redis.core.StringRedisTemplate;

/** Lock4j's executor for Spring's RedisTemplate, on Lettuce. */
class Lock4jLocks extends LockChecks {
  /** The expiry that asks for the configured TTL, and for renewal. */
  private static final long RENEWED = -1;

  private static LockTemplate template(int client, Duration ttl) {
    var properties = new Lock4jProperties();
    properties.setExpire(ttl.toMillis());
    var template = new LockTemplate();
    template.setProperties(properties);
    template.setExecutors(List.of(new RedisTemplateLockExecutor(new StringRedisTemplate(Lettuce.CLIENTS.get(client)), properties)));
    try {
      template.afterPropertiesSet();
    } catch (Exception error) {
      throw new AssertionError(error);
    }
    return template;
  }

  @Override
  Contender contender(int client, Duration ttl) {
    var template = template(client, ttl);
    var held = new AtomicReference<LockInfo>();
    return new Contender(
        () -> held.updateAndGet(before -> template.lock(name, RENEWED, 0)) != null,
        () -> assertNotNull(held.updateAndGet(before -> template.lock(name, RENEWED, 30_000))),
        () -> assertTrue(template.releaseLock(held.get())));
  }

  @Test
  void whoLostItCannotReleaseIt() {
    LockTemplate first = template(0, LONG), second = template(1, LONG);
    LockInfo lost = first.lock(name, 1000, 0), held = second.lock(name, 90_000, 20_000);
    assertNotNull(lost);
    assertFalse(first.releaseLock(lost));
    assertNull(first.lock(name, 1000, 0));
    assertTrue(second.releaseLock(held));
  }
}
