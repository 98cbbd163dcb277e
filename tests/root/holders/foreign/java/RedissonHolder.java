import java.io.IOException;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.client.RedisConnectionException;
import org.redisson.client.RedisLoadingException;
import org.redisson.client.RedisTimeoutException;
import org.redisson.config.Config;

/** Holds a lock with Redisson, which doesn't report a loss. */
final class RedissonHolder {
  public static void main(String[] arguments) throws IOException {
    // A client of one address gets a follower.
    String address = Holding.ENDPOINTS.substring(Holding.ENDPOINTS.lastIndexOf(',') + 1);
    Config config = new Config();
    config.useSingleServer().setAddress("redis://" + address).setPassword(Holding.password());
    Holding.TTL.ifPresent(ttl -> config.setLockWatchdogTimeout(ttl));
    RLock lock = Redisson.create(config).getLock(Holding.KEY);
    Holding.hold(
        () -> {
          lock.lock();
          return lock::unlock;
        },
        e ->
            e instanceof RedisConnectionException
                || e instanceof RedisTimeoutException
                || e instanceof RedisLoadingException
                || isOfNetwork(e));
  }

  private static boolean isOfNetwork(Throwable error) {
    return error != null && (error instanceof IOException || isOfNetwork(error.getCause()));
  }
}
