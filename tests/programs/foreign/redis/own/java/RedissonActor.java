import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Future;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RScript.Mode;
import org.redisson.api.RScript.ReturnType;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** One Redisson client. It can also wait for a lock. */
final class RedissonActor implements Actor {
  private static final int THREADS = 1_024;
  private static final long FIRST_THREAD = 100_000;

  private final Config config = new Config();
  private final RedissonClient client;
  private final Map<String, Future<Void>> waits = new HashMap<>();

  RedissonActor(String addresses, String master, String token) {
    String[] urls = ("redis://" + addresses.replace(",", ",redis://")).split(",");
    config.useSentinelServers().setMasterName(master).addSentinelAddress(urls).setPassword(token);
    client = Redisson.create(config);
  }

  @Override
  public boolean obey(String verb, String name, String kind) throws Exception {
    RLock lock = switch (kind) {
      case "fair" -> client.getFairLock(name);
      case "fenced" -> client.getFencedLock(name);
      case "read" -> client.getReadWriteLock(name).readLock();
      case "write" -> client.getReadWriteLock(name).writeLock();
      default -> client.getLock(name);
    };
    return switch (verb) {
      case "try" -> lock.tryLock();
      case "renew" -> isRenewed(lock);
      case "wait" -> {
        waits.put(name, lock.lockAsync());
        yield isWaiting(name, waits.get(name));
      }
      // Sooner than the TTL for which a waiter sleeps.
      case "woken" -> waits.remove(name).get(15, SECONDS) == null;
      case "queue" -> queue(lock);
      case "share" -> share(lock);
      default -> {
        lock.unlock();
        yield !lock.isHeldByCurrentThread();
      }
    };
  }

  /** Waits until the waiter has subscribed, and has had time for its second attempt. */
  private boolean isWaiting(String name, Future<Void> waiter) throws Exception {
    String script = "return #redis.call('pubsub', 'channels', '*{" + name.substring(0, Math.min(name.length(), 100)) + "*') > 0";
    while (!waiter.isDone() && !client.getScript().<Boolean>eval(Mode.READ_WRITE, script, ReturnType.BOOLEAN)) {
      Thread.sleep(100);
    }
    Thread.sleep(3_000);
    return !waiter.isDone() || waiter.get() != null;
  }

  /** Waits until the watchdog has extended the lock, or it has ended. */
  private static boolean isRenewed(RLock lock) throws InterruptedException {
    long least = Long.MAX_VALUE;
    for (long left; (left = lock.remainTimeToLive()) > 0 && left - 2_000 < least; Thread.sleep(200)) {
      least = Math.min(least, left);
    }
    return lock.isHeldByCurrentThread();
  }

  /** All threads wait, and then get the lock in their order. */
  private boolean queue(RLock held) throws Exception {
    // By default a client has 250 subscriptions, and each waiter needs one.
    config.useSentinelServers().setSubscriptionsPerConnection(THREADS);
    RLock lock = Redisson.create(config).getFairLock(held.getName());
    var waiters = new ArrayList<Future<Void>>();
    held.lock();
    for (int number = 0; number < THREADS; number++) {
      waiters.add(lock.lockAsync(FIRST_THREAD + number));
      while (client.getList("redisson_lock_queue:{" + held.getName() + "}").size() <= number) {
        if (waiters.get(number).isDone()) {
          waiters.get(number).get();
          return false;
        }
        Thread.sleep(5);
      }
    }
    held.unlock();
    for (int number = 0; number < THREADS; number++) {
      waiters.get(number).get(60, SECONDS);
      lock.unlockAsync(FIRST_THREAD + number).get();
    }
    return !lock.isLocked();
  }

  /** All threads read beside this one, which is renewed and leaves. */
  private static boolean share(RLock lock) throws Exception {
    lock.lock();
    for (int number = 0; number < THREADS; number++) {
      lock.lockAsync(FIRST_THREAD + number).get();
    }
    boolean isKept = isRenewed(lock);
    lock.unlock();
    return isKept && lock.isLocked();
  }
}
