import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.CreateMode;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/**
 * Programs that take turns at locks, for tests/programs/foreign/cutover. The arguments are a recipe, an address, a prefix, and a report file
 * for each program. The name of its directory is the lock, which is held for as long as a file `keep` is there.
 */
final class Turns {
  private interface Turn {
    void take() throws Exception;
  }

  private final Path keep;
  private final PrintStream reports;

  private Turns(Path file) throws IOException {
    keep = file.resolveSibling("keep");
    reports = new PrintStream(file.toFile());
  }

  public static void main(String[] arguments) throws IOException {
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "off");
    for (int at = 3; at < arguments.length; at++) {
      Path file = Path.of(arguments[at]);
      Turns own = new Turns(file);
      String recipe = arguments[0];
      String name = arguments[2] + file.getParent().getFileName();
      Turn turn = recipe.startsWith("redisson") ? own.redisson(recipe, arguments[1], name) : own.curator(recipe, arguments[1], name);
      new Thread(() -> own.repeat(turn)).start();
    }
  }

  private void repeat(Turn turn) {
    while (true) {
      try {
        Thread.sleep(50);
        turn.take();
        report("ended", "ok");
      } catch (Exception e) {
        report("ended", "error " + e);
      }
    }
  }

  private Turn redisson(String recipe, String address, String name) {
    Config config = new Config();
    config.useSingleServer().setAddress("redis://" + address);
    RedissonClient client = Redisson.create(config);
    boolean isFair = recipe.equals("redisson-fair");
    RLock lock = isFair ? client.getFairLock(name) : client.getFencedLock(name);
    return () -> {
      lock.lock();
      try {
        work(isFair ? client.getAtomicLong(name + "-count").incrementAndGet() : client.getFencedLock(name).getToken(), () -> true);
      } finally {
        // A lock call that was sent again, after its response was cut off, has counted twice.
        do {
          lock.unlock();
        } while (lock.isHeldByCurrentThread());
      }
    };
  }

  /** The token of a mutex is a sequence number, and that of a latch a zxid. Work stops when the connection is suspended. */
  private Turn curator(String recipe, String address, String path) {
    CuratorFramework client = CuratorFrameworkFactory.newClient(address, 10_000, 5_000, new RetryForever(200));
    AtomicBoolean isSure = new AtomicBoolean();
    client.getConnectionStateListenable().addListener((any, state) -> isSure.compareAndSet(true, state.isConnected()));
    client.start();
    if (recipe.equals("curator-latch")) {
      return () -> {
        try (LeaderLatch latch = new LeaderLatch(client, path)) {
          latch.start();
          latch.await();
          work(client.checkExists().forPath(latch.getOurPath()).getCzxid(), latch::hasLeadership);
        }
      };
    }
    return () -> {
      InterProcessMutex lock = new InterProcessMutex(client, path);
      isSure.set(true);
      lock.acquire();
      try {
        String counted = client.create().creatingParentsIfNeeded().withMode(CreateMode.PERSISTENT_SEQUENTIAL).forPath(path + "-count/n");
        client.delete().quietly().forPath(counted);
        work(Long.parseLong(counted.substring(counted.length() - 10)), isSure::get);
      } finally {
        lock.release();
      }
    };
  }

  private void work(long token, BooleanSupplier isHeld) throws InterruptedException {
    for (int step = 0; (step < 4 || Files.exists(keep)) && isHeld.getAsBoolean(); step++) {
      report(step == 0 ? "started" : "working", token);
      Thread.sleep(step == 0 ? 0 : 30);
    }
  }

  private void report(String word, Object detail) {
    reports.print(word + " " + System.nanoTime() + " " + detail + "\n");
  }
}
