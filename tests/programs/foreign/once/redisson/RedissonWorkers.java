import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RSemaphore;
import org.redisson.api.RedissonClient;
import org.redisson.config.BaseConfig;
import org.redisson.config.Config;

/** 16 threads loop on their own locks, and 8 pairs on semaphores of one permit. The arguments are a node, or sentinels and a master name. */
final class RedissonWorkers {
  private static final int LOCKS = Integer.parseInt(System.getenv().getOrDefault("ONCE_LOCKS", "16"));
  private static final int SEMAPHORES = LOCKS / 2;
  private static final int TIMEOUT_MS = 20_000;

  public static void main(String[] arguments) throws Exception {
    Config config = new Config();
    String[] urls = ("redis://" + arguments[0].replace(",", ",redis://")).split(",");
    BaseConfig<?> server = arguments.length > 1
        ? config.useSentinelServers().setMasterName(arguments[1]).addSentinelAddress(urls)
        : config.useSingleServer().setAddress(urls[0]);
    // Redisson also repeats a command when that or a PING times out, after 3 s by default, which a slow machine may exceed.
    server.setTimeout(TIMEOUT_MS);
    server.setPingConnectionInterval(0);
    RedissonClient client = Redisson.create(config);
    for (int number = 0; number < LOCKS; number++) {
      RLock lock = client.getLock("lock" + number);
      Workers.repeat(lock.getName(), () -> {
        lock.lock();
        lock.unlock();
      });
    }
    for (int number = 0; number < SEMAPHORES; number++) {
      share(client.getSemaphore("semaphore" + number));
    }
    Workers.obey();
    for (int number = 0; number < LOCKS; number++) {
      // Every script goes to the master, where a plain read may go to a replica.
      if (!client.getLock("lock" + number).tryLock()) {
        System.out.println("lock" + number + " is held after its last unlock");
      }
    }
    for (int number = 0; number < SEMAPHORES; number++) {
      int permits = client.getSemaphore("semaphore" + number).drainPermits();
      if (permits != 1) {
        System.out.println("semaphore" + number + " has " + permits + " permits");
      }
    }
    System.out.println("checked");
    System.exit(0);
  }

  private static void share(RSemaphore semaphore) {
    semaphore.trySetPermits(1);
    AtomicInteger inside = new AtomicInteger();
    for (int thread = 0; thread < 2; thread++) {
      Workers.repeat(semaphore.getName(), () -> {
        if (!semaphore.tryAcquire(Duration.ofSeconds(1))) {
          return;
        }
        boolean isAlone = inside.incrementAndGet() == 1;
        Thread.sleep(1);
        inside.decrementAndGet();
        semaphore.release();
        Workers.expect(isAlone, "two threads have the one permit");
      });
    }
  }
}
