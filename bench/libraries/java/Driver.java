import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import kunci.client.Client;
import kunci.client.shedlock.KunciLockProvider;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.redisson.Redisson;
import org.redisson.config.Config;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

/** Counts the cycles of a Java library: Driver LIBRARY ENDPOINTS CALLERS:MILLISECONDS... */
public final class Driver {
  private static final Duration TTL = Duration.ofSeconds(30);
  private static final ExecutorService THREADS = Executors.newCachedThreadPool();

  /** Acquires a resource and releases it. */
  private interface Cycle {
    void run(String resource) throws Exception;
  }

  /** Ends by {@code System.exit}, since the threads of some libraries keep a process alive. */
  public static void main(String[] arguments) {
    try {
      Cycle cycle = connect(arguments[0], arguments[1]);
      for (String phase : List.of(arguments).subList(2, arguments.length)) {
        String[] parts = phase.split(":");
        Duration length = Duration.ofMillis(Long.parseLong(parts[1]));
        System.out.println(cyclesPerSecond(cycle, Integer.parseInt(parts[0]), length));
      }
      System.exit(0);
    } catch (Throwable failure) {
      failure.printStackTrace();
      System.exit(1);
    }
  }

  private static Cycle connect(String library, String endpoints) throws Exception {
    return switch (library) {
      case "kunci" -> onKunci(Client.connect(endpoints));
      case "curator" -> onCurator(endpoints);
      case "redisson" -> onRedisson(endpoints);
      case "shedlock-kunci" -> onShedLock(new KunciLockProvider(Client.connect(endpoints), "", TTL));
      case "shedlock-redis" -> onShedLock(redisProvider(endpoints));
      default -> throw new IllegalArgumentException("found no library named " + library);
    };
  }

  private static Cycle onKunci(Client client) {
    return resource -> client.lock(resource).ttl(TTL).acquire().release();
  }

  private static Cycle onCurator(String endpoint) throws InterruptedException {
    var client =
        CuratorFrameworkFactory.builder()
            .connectString(endpoint)
            .ensembleTracker(false) // It stays with the leader.
            .sessionTimeoutMs((int) TTL.toMillis())
            .retryPolicy(new ExponentialBackoffRetry(1000, 3))
            .build();
    client.start();
    client.blockUntilConnected();
    return resource -> {
      var lock = new InterProcessMutex(client, "/" + resource);
      lock.acquire();
      lock.release();
    };
  }

  private static Cycle onRedisson(String endpoint) {
    var config = new Config().setLockWatchdogTimeout(TTL.toMillis());
    config.useSingleServer().setAddress("redis://" + endpoint);
    var client = Redisson.create(config);
    return resource -> {
      var lock = client.getLock(resource);
      lock.lock();
      lock.unlock();
    };
  }

  private static LockProvider redisProvider(String endpoint) {
    var server = LettuceConnectionFactory.createRedisConfiguration("redis://" + endpoint);
    var connections = new LettuceConnectionFactory(server);
    connections.start();
    connections.initConnection();
    return new RedisLockProvider(connections);
  }

  private static Cycle onShedLock(LockProvider provider) {
    return resource ->
        provider
            .lock(new LockConfiguration(ClockProvider.now(), resource, TTL, Duration.ZERO))
            .orElseThrow(() -> new IllegalStateException(resource + " is held after its release"))
            .unlock();
  }

  private static double cyclesPerSecond(Cycle cycle, int callers, Duration length)
      throws Exception {
    long start = System.nanoTime();
    List<Callable<Long>> tasks = new ArrayList<>();
    for (int caller = 0; caller < callers; caller++) {
      String resource = "bench/" + caller;
      tasks.add(() -> count(cycle, resource, start + length.toNanos()));
    }
    long cycles = 0;
    for (Future<Long> counted : THREADS.invokeAll(tasks)) {
      cycles += counted.get();
    }
    return cycles * 1e9 / (System.nanoTime() - start);
  }

  private static long count(Cycle cycle, String resource, long endNanos) throws Exception {
    long cycles = 0;
    while (System.nanoTime() - endNanos < 0) {
      cycle.run(resource);
      cycles++;
    }
    return cycles;
  }
}
