import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import kunci.client.Client;
import kunci.client.HeldLock;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.config.Config;

/** Puts load on a server through the Java libraries. ../loads.py describes its orders. */
public final class Driver {
  private static final String ENDPOINTS = System.getenv("KUNCI_ENDPOINTS");
  private static final Duration TTL = Duration.ofSeconds(30);
  private static final Duration HELD_TTL = Duration.ofSeconds(10);
  private static final int PERMITS = 1000;
  private static final ExecutorService THREADS = Executors.newCachedThreadPool();
  private static final List<HeldLock> HELD = new ArrayList<>();
  /** For each library that is connected, the cycle of each kind of lock. */
  private static final Map<String, Map<String, Cycle>> LIBRARIES = new HashMap<>();

  /** Acquires a name and releases it. */
  private interface Cycle {
    void run(String name) throws Exception;
  }

  /** Ends by {@code System.exit}, since the threads of some libraries keep a process alive. */
  public static void main(String[] arguments) {
    try (var orders = new Scanner(System.in)) {
      while (orders.hasNext()) {
        boolean isHold = orders.next().equals("hold");
        String work = orders.next();
        int count = orders.nextInt();
        System.out.println(isHold ? hold(count) : run(work, count, orders.nextInt(), orders.nextInt()));
      }
      System.exit(0);
    } catch (Throwable failure) {
      failure.printStackTrace();
      System.exit(1);
    }
  }

  private static long hold(int count) throws InterruptedException {
    while (HELD.size() < count) {
      HELD.add(Client.shared().lock("held/" + HELD.size()).ttl(HELD_TTL).acquire());
    }
    return count;
  }

  private static long run(String work, int callers, int names, int milliseconds) throws Exception {
    String[] parts = work.split(":");
    if (!LIBRARIES.containsKey(parts[0])) {
      LIBRARIES.put(parts[0], connect(parts[0]));
    }
    Cycle cycle = LIBRARIES.get(parts[0]).get(parts[1]);
    long end = System.nanoTime() + Duration.ofMillis(milliseconds).toNanos();
    List<Callable<Long>> tasks = new ArrayList<>();
    for (int caller = 0; caller < callers; caller++) {
      String name = "bench/" + parts[0] + "-" + parts[1] + "-" + caller % names;
      tasks.add(() -> count(cycle, name, end));
    }
    long cycles = 0;
    for (var counted : THREADS.invokeAll(tasks)) {
      cycles += counted.get();
    }
    return cycles;
  }

  private static long count(Cycle cycle, String name, long end) throws Exception {
    long cycles = 0;
    for (; System.nanoTime() - end < 0; cycles++) {
      cycle.run(name);
    }
    return cycles;
  }

  private static Map<String, Cycle> connect(String library) throws Exception {
    return switch (library) {
      case "kunci" -> onKunci(Client.shared());
      case "curator" -> onCurator();
      case "redisson" -> onRedisson();
      default -> throw new IllegalArgumentException("found no library named " + library);
    };
  }

  private static Map<String, Cycle> onKunci(Client client) {
    return Map.of(
        "lock", name -> client.lock(name).ttl(TTL).acquire().release(),
        "shared", name -> client.lock(name).ttl(TTL).shared().acquire().release(),
        "semaphore", name -> client.lock(name).ttl(TTL).permits(1, PERMITS).acquire().release());
  }

  private static Map<String, Cycle> onCurator() throws Exception {
    var builder =
        CuratorFrameworkFactory.builder()
            .connectString(ENDPOINTS)
            .ensembleTracker(false) // It stays with the node that it is given.
            .sessionTimeoutMs((int) TTL.toMillis())
            .retryPolicy(new ExponentialBackoffRetry(1000, 3));
    if (System.getenv("KUNCI_CA_FILE") != null) {
      System.setProperty("zookeeper.client.secure", "true");
      System.setProperty("zookeeper.clientCnxnSocket", "org.apache.zookeeper.ClientCnxnSocketNetty");
      System.setProperty("zookeeper.ssl.trustStore.location", System.getenv("KUNCI_CA_FILE"));
      String token = Files.readString(Path.of(System.getenv("KUNCI_ACCESS_TOKEN_FILE"))).strip();
      builder.authorization("digest", ("bench:" + token).getBytes());
    }
    var client = builder.build();
    client.start();
    if (!client.blockUntilConnected((int) TTL.toSeconds(), TimeUnit.SECONDS)) {
      throw new IllegalStateException("Curator got no connection to " + ENDPOINTS);
    }
    return Map.of(
        "lock", name -> cycle(new InterProcessMutex(client, "/" + name)),
        "shared", name -> cycle(new InterProcessReadWriteLock(client, "/" + name).readLock()),
        "semaphore", name -> new InterProcessSemaphoreV2(client, "/" + name, PERMITS).acquire().close());
  }

  private static void cycle(InterProcessLock lock) throws Exception {
    lock.acquire();
    lock.release();
  }

  private static Map<String, Cycle> onRedisson() {
    var config = new Config().setLockWatchdogTimeout(TTL.toMillis());
    config.useSingleServer().setAddress("redis://" + ENDPOINTS);
    var client = Redisson.create(config);
    // A semaphore needs its permits before its first use, so all callers share this one.
    var semaphore = client.getSemaphore("bench/redisson-semaphore");
    semaphore.trySetPermits(PERMITS);
    return Map.of(
        "lock", name -> cycle(client.getLock(name)),
        "shared", name -> cycle(client.getReadWriteLock(name).readLock()),
        "semaphore", name -> {
          semaphore.acquire();
          semaphore.release();
        });
  }

  private static void cycle(RLock lock) {
    lock.lock();
    lock.unlock();
  }
}
