import java.io.IOException;
import java.nio.charset.StandardCharsets;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.zookeeper.KeeperException.BadArgumentsException;
import org.apache.zookeeper.KeeperException.ConnectionLossException;
import org.apache.zookeeper.KeeperException.NoAuthException;
import org.apache.zookeeper.KeeperException.SessionExpiredException;

/** Holds a lock with a recipe of Curator, whose manual says to stop work when the connection is suspended. */
final class CuratorHolder {
  public static void main(String[] arguments) throws IOException {
    String endpoints = Holding.ENDPOINTS;
    var builder = CuratorFrameworkFactory.builder().connectString(endpoints).retryPolicy(new ExponentialBackoffRetry(1000, 3));
    Holding.TTL.ifPresent(builder::sessionTimeoutMs);
    if (Holding.password() != null) {
      builder.authorization("digest", ("worker:" + Holding.password()).getBytes(StandardCharsets.UTF_8));
    }
    CuratorFramework client = builder.build();
    client.getUnhandledErrorListenable().addListener((message, error) -> {
      if (error instanceof BadArgumentsException || error instanceof NoAuthException) {
        Holding.report("ended", "error " + error);
      }
    });
    client.start();
    Holding.hold(
        () -> {
          AutoCloseable lock = acquire(client, "/" + Holding.KEY, System.getenv("way"));
          client.getConnectionStateListenable().addListener((any, state) -> {
            if (!state.isConnected()) {
              Holding.lose(state);
            }
          });
          return lock;
        },
        e -> e instanceof ConnectionLossException || e instanceof SessionExpiredException);
  }

  private static AutoCloseable acquire(CuratorFramework client, String path, String way) throws Exception {
    if (way.equals("latch")) {
      LeaderLatch latch = new LeaderLatch(client, path);
      latch.start();
      latch.await();
      return () -> {
        latch.close();
        // The latch deletes its node in the background, and a later request is answered after that.
        client.checkExists().forPath(path);
      };
    }
    InterProcessLock lock =
        way.equals("semaphore") ? new InterProcessSemaphoreMutex(client, path) : new InterProcessMutex(client, path);
    lock.acquire();
    return lock::release;
  }
}
