import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.springframework.data.redis.core.StringRedisTemplate;

/** ShedLock's provider for Spring Data Redis, on Lettuce. */
class ShedLockOnSpring extends ShedLockChecks {
  @Override
  ExtensibleLockProvider provider(int client) {
    return new RedisLockProvider(Lettuce.CLIENTS.get(client), environment);
  }

  @Override
  boolean exists(String key) {
    return new StringRedisTemplate(Lettuce.CLIENTS.get(0)).hasKey(key);
  }
}
