import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.atomic.LongAdder;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;

/** Takes Curator's locks as compare.py orders: one line in, one line out. Any error ends it. */
public final class Driver {
  private static final Executor THREADS = Executors.newCachedThreadPool();
  private static final List<CuratorFramework> CLIENTS = new ArrayList<>();
  private static final List<CompletableFuture<Void>> TASKS = new ArrayList<>();
  private static final LongAdder CYCLES = new LongAdder();
  private static volatile boolean running;

  private interface Task {
    void run() throws Exception;
  }

  public static void main(String[] arguments) {
    orExit(() -> obey(new Scanner(System.in)));
    System.exit(0);
  }

  private static void obey(Scanner orders) throws Exception {
    while (orders.hasNext()) {
      Object answer = "done";
      switch (orders.next()) {
        case "connect" -> connect(orders.next(), orders.next());
        case "start" -> start(orders.nextInt(), orders.nextInt());
        case "count" -> answer = CYCLES.sum();
        case "grant" -> answer = grant(orders.nextInt());
        case "close" -> close();
        default -> throw new IllegalArgumentException("unknown order");
      }
      System.out.println(answer);
    }
  }

  /** Adds a session on `node`. A client picks one of its addresses at random, so this may take several tries. */
  private static void connect(String addresses, String node) throws Exception {
    while (true) {
      var client =
          CuratorFrameworkFactory.builder()
              .connectString(addresses)
              .ensembleTracker(false)
              .sessionTimeoutMs(30_000)
              .retryPolicy(new RetryForever(10))
              .build();
      client.start();
      if (!client.blockUntilConnected(30, SECONDS)) throw new IllegalStateException("no connection to " + addresses);
      if (client.getZookeeperClient().getZooKeeper().toString().contains(node + " lastZxid")) {
        CLIENTS.add(client);
        return;
      }
      spawn(client::close);
    }
  }

  /** Starts callers that acquire and release until `close`. */
  private static void start(int callers, int locks) {
    running = true;
    var holders = new AtomicIntegerArray(locks);
    for (int caller = 0; caller < callers; caller++) {
      int lock = caller % locks;
      var mutex = new InterProcessMutex(CLIENTS.get(caller % CLIENTS.size()), "/bench/" + lock);
      spawn(() -> {
        while (running) {
          mutex.acquire();
          if (holders.incrementAndGet(lock) != 1) throw new IllegalStateException("two holders");
          CYCLES.increment();
          holders.decrementAndGet(lock);
          mutex.release();
        }
      });
    }
  }

  /** Each session acquires a free lock, every second one after a pause. Returns the milliseconds from now to each grant. */
  private static String grant(int laterMs) {
    long began = System.nanoTime();
    var times = new String[CLIENTS.size()];
    for (var client : CLIENTS) {
      int index = CLIENTS.indexOf(client);
      spawn(() -> {
        var mutex = new InterProcessMutex(client, "/bench/" + index);
        Thread.sleep(index % 2 * laterMs);
        mutex.acquire();
        times[index] = String.valueOf((System.nanoTime() - began) / 1e6);
        mutex.release();
      });
    }
    join();
    return String.join(" ", times);
  }

  private static void close() {
    running = false;
    join();
    CLIENTS.forEach(client -> spawn(client::close));
    join();
    CLIENTS.clear();
  }

  private static void spawn(Task task) {
    TASKS.add(CompletableFuture.runAsync(() -> orExit(task), THREADS));
  }

  private static void join() {
    TASKS.forEach(CompletableFuture::join);
    TASKS.clear();
  }

  private static void orExit(Task task) {
    try {
      task.run();
    } catch (Exception error) {
      error.printStackTrace();
      System.exit(1);
    }
  }
}
