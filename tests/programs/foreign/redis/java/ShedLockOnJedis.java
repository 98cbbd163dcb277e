import java.util.List;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.provider.redis.jedis4.JedisLockProvider;
import redis.clients.jedis.JedisPool;

/** ShedLock's provider for Jedis. */
class ShedLockOnJedis extends ShedLockChecks {
  private static final List<JedisPool> POOLS = List.of(new JedisPool(Ground.HOST, Ground.PORT), new JedisPool(Ground.HOST, Ground.PORT));

  @Override
  ExtensibleLockProvider provider(int client) {
    return new JedisLockProvider(POOLS.get(client), environment);
  }

  @Override
  boolean exists(String key) {
    try (var jedis = POOLS.get(0).getResource()) {
      return jedis.get(key) != null;
    }
  }
}
