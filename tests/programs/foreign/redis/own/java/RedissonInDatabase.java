import java.util.Scanner;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.client.RedisException;
import org.redisson.config.Config;

/** A Redisson client of one address and database. An order is "VERB KIND NAME", and its answer "= OK" or "= ERROR". */
final class RedissonInDatabase {
  /** A waiter that isn't woken sleeps for this long. */
  private static final long TTL_MS = 600_000;

  private static RedissonClient client;

  public static void main(String[] arguments) {
    var config = new Config().setLockWatchdogTimeout(TTL_MS);
    config.useSingleServer().setAddress("redis://" + arguments[0]).setDatabase(Integer.parseInt(arguments[1]));
    client = Redisson.create(config);
    for (var orders = new Scanner(System.in); orders.hasNextLine(); ) {
      String[] words = orders.nextLine().split(" ");
      if (words[0].equals("wait")) {
        new Thread(() -> obey(words[0], words[1], words[2])).start();
      } else {
        obey(words[0], words[1], words[2]);
      }
    }
    System.exit(0);
  }

  private static void obey(String verb, String kind, String name) {
    try {
      switch (verb + " " + kind) {
        case "take semaphore" -> client.getSemaphore(name).trySetPermits(0);
        case "wait semaphore" -> client.getSemaphore(name).acquire();
        case "take latch" -> client.getCountDownLatch(name).trySetCount(1);
        case "wait latch" -> client.getCountDownLatch(name).await();
        default -> {
          if (verb.equals("release")) {
            lock(kind, name).unlock();
          } else {
            lock(kind, name).lock();
          }
        }
      }
      System.out.println("= OK");
    } catch (RedisException | IllegalMonitorStateException | InterruptedException error) {
      System.out.println("= " + error.toString().replace('\n', ' '));
    }
  }

  private static RLock lock(String kind, String name) {
    return switch (kind) {
      case "fair" -> client.getFairLock(name);
      case "fenced" -> client.getFencedLock(name);
      case "write" -> client.getReadWriteLock(name).writeLock();
      default -> client.getLock(name);
    };
  }
}
