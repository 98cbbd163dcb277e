import java.net.Socket;
import java.util.List;
import java.util.Scanner;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.imps.DefaultACLProvider;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreMutex;
import org.apache.curator.framework.recipes.nodes.GroupMember;
import org.apache.curator.retry.RetryNTimes;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.data.ACL;

/** A Curator client that takes orders from standard input. It prints "= ANSWER" for each, and "NANOSECONDS EVENT" for what it hears. */
public final class Actor {
  private static final Watcher WATCHER = event -> hear(event.getType() + " " + event.getPath());
  private static CuratorFramework client;
  private static FencedMutex mutex;
  private static AutoCloseable held;
  private static long token;

  private static final class CreatorOnly extends DefaultACLProvider {
    @Override
    public List<ACL> getAclForPath(String path) {
      return ZooDefs.Ids.CREATOR_ALL_ACL;
    }
  }

  private static final class FencedMutex extends InterProcessMutex {
    FencedMutex(String path) {
      super(client, path);
    }

    long token() throws Exception {
      return client.checkExists().forPath(getLockPath()).getCzxid();
    }
  }

  public static void main(String[] arguments) throws Exception {
    // A client picks one of its addresses at random, and the tests need it on the first.
    String first = arguments[0].split(",")[0];
    connect(arguments[0]);
    while (arguments[0].contains(",") && !isOn(first)) {
      client.close();
      connect(arguments[0]);
    }
    for (var orders = new Scanner(System.in); orders.hasNextLine(); ) {
      try {
        System.out.println("= " + obey(orders.nextLine().split(" ")));
      } catch (KeeperException error) {
        System.out.println("= " + error.code());
      }
    }
    System.exit(0);
  }

  private static void connect(String addresses) {
    var builder = CuratorFrameworkFactory.builder().connectString(addresses).retryPolicy(new RetryNTimes(5, 200));
    if (System.getProperty("digest") != null) builder.authorization("digest", System.getProperty("digest").getBytes());
    if (Boolean.getBoolean("creator")) builder.aclProvider(new CreatorOnly());
    client = builder.sessionTimeoutMs(Integer.getInteger("timeout", 20_000)).build();
    client.getConnectionStateListenable().addListener((source, state) -> hear(state));
    client.getCuratorListenable().addListener((source, event) -> {
      if (event.getWatchedEvent() != null) hear(event.getWatchedEvent().getState());
    });
    client.getUnhandledErrorListenable().addListener((message, error) -> hear(error.getClass().getSimpleName()));
    client.start();
  }

  private static boolean isOn(String address) throws Exception {
    client.blockUntilConnected();
    return client.getZookeeperClient().getZooKeeper().toString().contains(address + " lastZxid");
  }

  private static Object obey(String[] words) throws Exception {
    switch (words[0]) {
      case "acquire" -> {
        mutex = new FencedMutex(words[1]);
        acquire(mutex);
        hear("granted");
        return token = mutex.token();
      }
      case "token" -> {
        return mutex.token();
      }
      case "redis" -> {
        return redis(Integer.parseInt(words[1]), String.join(" ", List.of(words).subList(2, words.length)));
      }
      case "latch" -> {
        var latch = new LeaderLatch(client, words[1]);
        latch.start();
        latch.await();
        held = latch;
      }
      case "large-latch" -> new LeaderLatch(client, words[1], "x".repeat(20_000)).start();
      case "large-member" -> new GroupMember(client, words[1], "one", new byte[20_000]).start();
      case "read" -> acquire(new InterProcessReadWriteLock(client, words[1]).readLock());
      case "write" -> acquire(new InterProcessReadWriteLock(client, words[1]).writeLock());
      case "semaphore" -> acquire(new InterProcessSemaphoreMutex(client, words[1]));
      case "release" -> held.close();
      case "watch" -> client.checkExists().usingWatcher(WATCHER).forPath(words[1]);
      case "watch-children" -> client.getChildren().usingWatcher(WATCHER).forPath(words[1]);
      case "watch-always" -> client.watchers().add().withMode(AddWatchMode.PERSISTENT).usingWatcher(WATCHER).forPath(words[1]);
      case "create-ttl" -> client.create().withTtl(1000).withMode(CreateMode.PERSISTENT_WITH_TTL).forPath(words[1]);
      default -> throw new IllegalArgumentException(words[0]);
    }
    return "OK";
  }

  private static void acquire(InterProcessLock lock) throws Exception {
    lock.acquire();
    held = lock::release;
  }

  /** Sends a command to the store, with the token of the last grant in place of TOKEN. */
  private static String redis(int port, String command) throws Exception {
    try (var socket = new Socket(Ground.HOST, port)) {
      socket.getOutputStream().write((command.replace("TOKEN", String.valueOf(token)) + "\r\n").getBytes());
      var reply = new Scanner(socket.getInputStream());
      String head = reply.next();
      return head.matches("\\$\\d+") ? reply.next() : head.substring(1);
    }
  }

  private static void hear(Object event) {
    System.out.println(System.nanoTime() + " " + event);
  }
}
