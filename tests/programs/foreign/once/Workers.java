import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.atomic.AtomicLong;

/** The threads of a client program, which test_once.py drives. */
final class Workers {
  interface Round {
    void run() throws Exception;
  }

  private static final Map<Thread, AtomicLong> WORKERS = new HashMap<>();
  private static volatile boolean isOver;

  /** Repeats a round on a thread of its own, until the program ends or the round finds a fault. */
  static void repeat(String name, Round round) {
    AtomicLong rounds = new AtomicLong();
    Thread thread = new Thread(() -> {
      try {
        while (!isOver) {
          round.run();
          rounds.incrementAndGet();
        }
      } catch (Exception fault) {
        Throwable cause = fault.getCause() == null ? fault : fault.getCause();
        System.out.println(name + ": " + cause.toString().lines().findFirst().orElse(""));
      }
    });
    WORKERS.put(thread, rounds);
    thread.start();
  }

  static void expect(boolean holds, String otherwise) {
    if (!holds) {
      throw new IllegalStateException(otherwise);
    }
  }

  /** Answers each line of input once every thread has done more rounds, and ends the threads with the input. */
  static void obey() throws Exception {
    for (Scanner input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
      WORKERS.values().forEach(rounds -> rounds.set(0));
      while (WORKERS.entrySet().stream().anyMatch(worker -> worker.getKey().isAlive() && worker.getValue().get() < 2)) {
        Thread.sleep(10);
      }
      System.out.println("worked");
    }
    isOver = true;
    for (Thread thread : WORKERS.keySet()) {
      thread.join();
    }
  }
}
