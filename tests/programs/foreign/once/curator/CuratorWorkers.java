import java.util.concurrent.atomic.AtomicInteger;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;

/** Pairs of threads count the versions of a znode under a mutex. Curator repeats a write whose connection breaks. */
final class CuratorWorkers {
  public static void main(String[] arguments) throws Exception {
    for (int number = 0; number < 4; number++) {
      CuratorFramework client = CuratorFrameworkFactory.newClient(arguments[0], new RetryForever(50));
      client.start();
      String counter = client.create().forPath("/counter" + number);
      AtomicInteger writes = new AtomicInteger();
      for (int thread = 0; thread < 2; thread++) {
        InterProcessMutex mutex = new InterProcessMutex(client, "/mutex" + number);
        Workers.repeat(counter, () -> {
          mutex.acquire();
          try {
            for (int write = 0; write < 4; write++) {
              int expected = writes.incrementAndGet();
              int version = client.setData().forPath(counter).getVersion();
              Workers.expect(version == expected, "write " + expected + " has made version " + version);
            }
          } finally {
            mutex.release();
          }
        });
      }
    }
    Workers.obey();
    System.out.println("checked");
    System.exit(0);
  }
}
