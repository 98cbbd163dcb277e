import com.sun.management.OperatingSystemMXBean;
import java.lang.management.ManagementFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.Supplier;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.shedlock.KunciLockProvider;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RScript;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

/**
 * Counts the cycles of a Java library: Driver LIBRARY ENDPOINTS CALLERS:MILLISECONDS...
 *
 * <p>With {@code hot-} before the library, all callers use one resource, and a cycle that fails is
 * counted instead of ending the program.
 */
public final class Driver {
  private static final Duration TTL = Duration.ofSeconds(30);
  private static final int PERMITS = 1000;
  private static final String SCRIPT = "return redis.call('hincrby', KEYS[1], 'count', 1)";
  private static final LongAdder FAILURES = new LongAdder();
  private static final ExecutorService THREADS = Executors.newCachedThreadPool();
  private static final OperatingSystemMXBean SYSTEM =
      ManagementFactory.getPlatformMXBean(OperatingSystemMXBean.class);

  /** Acquires a resource and releases it. */
  private interface Cycle {
    void run(String resource) throws Exception;
  }

  /** Runs cycles on a resource until a time of {@code System.nanoTime}, and counts them. */
  private interface Caller {
    CompletableFuture<Long> start(String resource, long end);
  }

  /** Ends by {@code System.exit}, since the threads of some libraries keep a process alive. */
  public static void main(String[] arguments) {
    try {
      Caller caller = connect(arguments[0], arguments[1]);
      for (String phase : List.of(arguments).subList(2, arguments.length)) {
        String[] parts = phase.split(":");
        Duration length = Duration.ofMillis(Long.parseLong(parts[1]));
        System.out.println(measure(caller, Integer.parseInt(parts[0]), length));
      }
      System.exit(0);
    } catch (Throwable failure) {
      failure.printStackTrace();
      System.exit(1);
    }
  }

  private static Caller connect(String library, String endpoints) throws Exception {
    return switch (library) {
      case "kunci-futures" -> onKunciFutures(Client.connect(endpoints));
      case "shedlock-kunci" ->
          onThread(onShedLock(new KunciLockProvider(Client.connect(endpoints), "", TTL)));
      case "shedlock-redis" -> onThread(onShedLock(redisProvider(endpoints)));
      default ->
          library.startsWith("hot-")
              ? onOneResource(cycleOf(library.substring("hot-".length()), endpoints))
              : onThread(cycleOf(library, endpoints));
    };
  }

  /** A library may be followed by a kind of lock, as in {@code curator-read}. */
  private static Cycle cycleOf(String library, String endpoints) throws Exception {
    String[] parts = (library + "-mutex").split("-");
    return switch (parts[0]) {
      case "kunci" -> onKunci(parts[1], Client.connect(endpoints));
      case "curator" -> onCurator(parts[1], endpoints);
      case "redisson" -> onRedisson(parts[1], endpoints);
      default -> throw new IllegalArgumentException("found no library named " + library);
    };
  }

  private static Cycle onKunci(String kind, Client client) {
    return switch (kind) {
      case "mutex" -> resource -> client.lock(resource).ttl(TTL).acquire().release();
      case "read" -> resource -> client.lock(resource).ttl(TTL).shared().acquire().release();
      case "permit" ->
          resource -> client.lock(resource).ttl(TTL).permits(1, PERMITS).acquire().release();
      default -> throw new IllegalArgumentException("found no kind of lock named " + kind);
    };
  }

  private static Caller onKunciFutures(Client client) {
    return (resource, end) -> {
      var counted = new CompletableFuture<Long>();
      goOn(() -> client.lock(resource).ttl(TTL).acquireAsync(), end, 0, counted);
      return counted;
    };
  }

  private static void goOn(
      Supplier<CompletableFuture<HeldLock>> acquire,
      long end,
      long cycles,
      CompletableFuture<Long> counted) {
    acquire
        .get()
        .thenCompose(HeldLock::releaseAsync)
        .whenComplete(
            (none, error) -> {
              if (error != null) {
                counted.completeExceptionally(error);
              } else if (System.nanoTime() - end < 0) {
                goOn(acquire, end, cycles + 1, counted);
              } else {
                counted.complete(cycles + 1);
              }
            });
  }

  private static Cycle onCurator(String kind, String endpoint) throws InterruptedException {
    var client =
        CuratorFrameworkFactory.builder()
            .connectString(endpoint)
            .ensembleTracker(false) // It stays with the leader.
            .sessionTimeoutMs((int) TTL.toMillis())
            .retryPolicy(new ExponentialBackoffRetry(1000, 3))
            .build();
    client.start();
    client.blockUntilConnected();
    return switch (kind) {
      case "mutex" -> resource -> cycle(new InterProcessMutex(client, "/" + resource));
      case "read" ->
          resource -> cycle(new InterProcessReadWriteLock(client, "/" + resource).readLock());
      case "permit" ->
          resource ->
              new InterProcessSemaphoreV2(client, "/" + resource, PERMITS).acquire().close();
      default -> throw new IllegalArgumentException("found no kind of lock named " + kind);
    };
  }

  private static void cycle(InterProcessLock lock) throws Exception {
    lock.acquire();
    lock.release();
  }

  private static Cycle onRedisson(String kind, String endpoint) {
    var config = new Config().setLockWatchdogTimeout(TTL.toMillis());
    config.useSingleServer().setAddress("redis://" + endpoint);
    var client = Redisson.create(config);
    return switch (kind) {
      case "mutex" -> resource -> cycle(client.getLock(resource));
      case "fair" -> resource -> cycle(client.getFairLock(resource));
      case "read" -> resource -> cycle(client.getReadWriteLock(resource).readLock());
      case "permit" -> {
        var semaphore = client.getSemaphore("hot");
        semaphore.trySetPermits(PERMITS);
        yield resource -> {
          semaphore.acquire();
          semaphore.release();
        };
      }
      case "script" -> {
        var script = client.getScript(StringCodec.INSTANCE);
        yield key ->
            script.eval(RScript.Mode.READ_WRITE, SCRIPT, RScript.ReturnType.VALUE, List.of(key));
      }
      default -> throw new IllegalArgumentException("found no kind of lock named " + kind);
    };
  }

  private static void cycle(RLock lock) {
    lock.lock();
    lock.unlock();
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

  private static Caller onThread(Cycle cycle) {
    return (resource, end) ->
        CompletableFuture.supplyAsync(() -> count(cycle, resource, end), THREADS);
  }

  private static Caller onOneResource(Cycle cycle) {
    return onThread(
        own -> {
          try {
            cycle.run("hot");
          } catch (Exception failure) {
            FAILURES.increment();
            System.err.println(failure);
          }
        });
  }

  private static long count(Cycle cycle, String resource, long end) {
    long cycles = 0;
    try {
      for (; System.nanoTime() - end < 0; cycles++) {
        cycle.run(resource);
      }
    } catch (Exception e) {
      throw new CompletionException(e);
    }
    return cycles;
  }

  /** Returns the cycles that succeeded, their seconds, the processor's, and the failures. */
  private static String measure(Caller caller, int callers, Duration length) {
    long used = SYSTEM.getProcessCpuTime();
    long start = System.nanoTime();
    List<CompletableFuture<Long>> counts = new ArrayList<>();
    for (int index = 0; index < callers; index++) {
      counts.add(caller.start("bench/" + index, start + length.toNanos()));
    }
    long cycles = counts.stream().mapToLong(CompletableFuture::join).sum();
    double seconds = (System.nanoTime() - start) / 1e9;
    double processor = (SYSTEM.getProcessCpuTime() - used) / 1e9;
    long failures = FAILURES.sumThenReset();
    return (cycles - failures) + " " + seconds + " " + processor + " " + failures;
  }
}
