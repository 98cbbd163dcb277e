import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Path;
import java.time.Duration;
import java.time.format.DateTimeFormatter;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;
import kunci.client.Client;
import kunci.client.CursorListing;
import kunci.client.Election;
import kunci.client.ErrorKind;
import kunci.client.Event;
import kunci.client.HeldLock;
import kunci.client.Holder;
import kunci.client.KunciException;
import kunci.client.LockRequest;
import kunci.client.LockedTask;
import kunci.client.NextHolder;
import kunci.client.TestClock;
import kunci.client.Transferred;
import kunci.client.Watch;

/**
 * The driver of {@code contributing/conformance.md}. It uses only the library's public interface.
 */
final class Driver {
  static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);
  static final ExecutorService THREADS = Executors.newCachedThreadPool();

  private final TestClock clock = new TestClock();
  private final Map<String, HeldLock> locks = new ConcurrentHashMap<>();
  private final Map<String, CompletableFuture<HeldLock>> acquires = new HashMap<>();
  private final Map<String, Future<String>> endings = new HashMap<>();
  private final Map<String, Election> elections = new HashMap<>();
  private final Set<String> led = ConcurrentHashMap.newKeySet();
  private final Set<String> concluding = ConcurrentHashMap.newKeySet();
  private final HookCounts hooks = new HookCounts();
  private Client client;
  private Watch watch;

  private interface Step {
    void run() throws Exception;
  }

  private static final class OwnError extends Exception {
    private static final long serialVersionUID = 1;

    OwnError() {
      super("private");
    }
  }

  public static void main(String[] arguments) {
    Driver driver = new Driver();
    // Commands run on another thread, so that the end of the input is seen during a command too.
    Executor commands = Executors.newSingleThreadExecutor();
    // System.in asks how many bytes are waiting, which Wine refuses for a pipe of Linux.
    new BufferedReader(new InputStreamReader(new FileInputStream(FileDescriptor.in), UTF_8))
        .lines()
        .forEach(line -> commands.execute(() -> OUT.println(driver.answer(line))));
    Runtime.getRuntime().halt(0);
  }

  private String answer(String line) {
    try {
      return play(Command.parse(line));
    } catch (Exception thrown) {
      if (!((thrown instanceof ExecutionException ? thrown.getCause() : thrown)
          instanceof KunciException e)) {
        thrown.printStackTrace();
        return "driver_failed " + thrown;
      }
      return describe(e);
    }
  }

  static String describe(KunciException e) {
    return "%s certainty=%s retry=%s code=%s %s"
        .formatted(
            kind(e), word(e.certainty()), word(e.retry()), e.code().orElse("none"), e.getMessage());
  }

  private static String describe(CursorListing listing) {
    return listing.locks().size() + " cursor=" + Command.encode(listing.cursor());
  }

  private static String describe(Event event) {
    String key = Command.encode(event.resource().orElse(""));
    return "%s key=%s cursor=%s".formatted(event.kind(), key, Command.encode(event.cursor()));
  }

  static String kind(KunciException e) {
    if (e.isBusy()) {
      return "refused";
    }
    return e.kind() == ErrorKind.REFUSED ? e.code().orElseThrow() : word(e.kind());
  }

  private String play(Command command) throws Exception {
    String key = command.find("key").orElse("");
    return switch (command.verb()) {
      case "connect" -> connect(command);
      case "acquire" -> keep(key, request(command).acquire());
      case "try" -> request(command).tryAcquire().map(lock -> keep(key, lock)).orElse("refused");
      case "all" -> all(command);
      case "begin" -> after(() -> acquires.put(key, request(command).acquireAsync()), "begun");
      case "works" -> after(() -> endings.put(key, THREADS.submit(() -> work(command))), "begun");
      case "ends" ->
          acquires.containsKey(key)
              ? keep(key, acquires.remove(key).get())
              : endings.remove(key).get();
      case "abandon" -> abandon(acquires.remove(key));
      case "release" -> release(locks.get(key), command);
      case "transfer" -> transfer(locks.get(key), command);
      case "adopt" -> adopt(key, command);
      case "drop" -> drop(locks.remove(key));
      case "forgets" -> forget(key);
      case "blocks" -> after(() -> Thread.sleep(command.number("time")), "unblocked");
      case "state" -> word(locks.get(key).state());
      case "resources" -> String.join(",", locks.get(key).resources());
      case "token" -> Long.toString(locks.get(key).token());
      case "grant_token" -> Long.toString(locks.get(key).grantToken());
      case "queue" -> Long.toString(locks.get(key).queueLength());
      case "final" -> locks.get(key).isFinal() ? "final" : "renewable";
      case "loses" ->
          locks
              .get(key)
              .lost()
              .thenApply(Driver::word)
              .exceptionally(cancelled -> "released")
              .completeOnTimeout("held", command.number("time"), TimeUnit.MILLISECONDS)
              .get();
      case "leaps" -> after(() -> clock.leap(command.time("time")), "leapt");
      case "crowd" -> crowd(client.lock(key), command.number("count"));
      case "campaigns" -> campaign(key, command);
      case "role" -> led.contains(key) ? "leader" : "candidate";
      case "check" -> check(locks.get(key));
      case "concludes" -> after(() -> concluding.add(key), "concluding");
      case "resigns" -> resign(key);
      case "leader" ->
          client.election(key, Duration.ofSeconds(30)).leader().map(Holder::owner).orElse("nobody");
      case "metadata" -> client.inspect(key).metadata().map(Command::encode).orElse("none");
      case "list" ->
          client.list(command.text("prefix")).locks().stream()
              .map(lock -> Command.encode(lock.resource()))
              .reduce((a, b) -> a + "," + b)
              .orElse("none");
      case "listing" -> describe(client.listWithCursor(command.text("prefix")));
      case "watch" -> after(() -> watch = beginWatch(command), "watching");
      case "event" -> describe(watch.next());
      case "hooks" -> hooks.toString();
      case "closes" -> after(client::close, "closed");
      case "soak" -> after(() -> Soak.run(command), "done");
      case "hold" -> new Hold(command).run();
      default -> throw new IllegalArgumentException("unknown verb " + command.verb());
    };
  }

  private String connect(Command command) {
    Client.Builder builder =
        Client.builder().owner(command.text("owner")).clock(clock).hooks(hooks);
    command.find("ca").map(Path::of).ifPresent(builder::ca);
    command
        .find("cert")
        .ifPresent(file -> builder.certificate(Path.of(file), Path.of(command.text("cert_key"))));
    command.find("token_file").map(Path::of).ifPresent(builder::accessTokenFile);
    command.find("best_effort").map("true"::equals).ifPresent(builder::bestEffort);
    command.find("sessions").map("true"::equals).ifPresent(builder::sessions);
    command.find("discover").map("true"::equals).ifPresent(builder::discover);
    if (command.has("retry_timeout")) {
      builder.retryTimeout(command.time("retry_timeout"));
    }
    client =
        command.has("endpoints") ? builder.connect(command.text("endpoints")) : builder.connect();
    return "connected";
  }

  private Watch beginWatch(Command command) throws InterruptedException {
    String prefix = command.text("prefix");
    if (command.has("cursor")) {
      return client.watch(prefix, command.text("cursor"));
    }
    return command.has("after")
        ? client.watch(prefix, command.token("after"))
        : client.watch(prefix);
  }

  private LockRequest request(Command command) {
    return command.withOptions(
        command.has("pool")
            ? client.locks(command.list("pool")).any(command.number("any"))
            : client.lock(command.text("key")));
  }

  private String keep(HeldLock lock) {
    return keep(lock.resource(), lock);
  }

  private String keep(String key, HeldLock lock) {
    locks.put(key, lock);
    return "held";
  }

  private String all(Command command) throws InterruptedException {
    List<String> keys = command.list("keys");
    locks.put(keys.get(0), command.withOptions(client.locks(keys)).acquire());
    return "held";
  }

  private static String release(HeldLock lock, Command command) {
    if (command.has("close")) {
      lock.releaseAndStayClosed(command.time("close"));
    } else {
      lock.release();
    }
    return "released";
  }

  private static String transfer(HeldLock lock, Command command) {
    NextHolder to = NextHolder.of(command.text("to"));
    Transferred lease = lock.transfer(command.has("ttl") ? to.ttl(command.time("ttl")) : to);
    return "transferred lease=%s grant_token=%s token=%s ttl=%s"
        .formatted(lease.leaseId(), lease.grantToken(), lease.token(), lease.ttl().toMillis());
  }

  private String adopt(String key, Command command) {
    return keep(
        client.adopt(
            new Transferred(
                List.of(key),
                command.text("lease"),
                command.token("grant_token"),
                command.token("token"),
                command.time("ttl"))));
  }

  private static String abandon(CompletableFuture<HeldLock> acquire) {
    if (!acquire.cancel(true)) {
      acquire.thenAccept(HeldLock::releaseAsync);
    }
    return "abandoned";
  }

  private static String drop(HeldLock lock) {
    try (lock) {
      return "dropped";
    }
  }

  private String forget(String key) {
    locks.remove(key);
    System.gc();
    return "forgotten";
  }

  private String work(Command command) throws InterruptedException {
    AtomicReference<HeldLock> entered = new AtomicReference<>();
    try {
      if (Stream.of("once", "cron", "tz", "every", "attempts", "retry_after", "again")
          .anyMatch(command::has)) {
        LockedTask<OwnError> job = lock -> body(command, lock, entered);
        boolean ran =
            command.has("once")
                ? request(command).runOnce(command.time("once"), job)
                : request(command).runOnce(job);
        return ran ? "finished" + scheduledAt(entered.get()) : "skipped";
      }
      return request(command).call(lock -> body(command, lock, entered));
    } catch (OwnError e) {
      return "own_error" + scheduledAt(entered.get());
    } catch (KunciException e) {
      if (e.kind() == ErrorKind.UNRECORDED) {
        return "unrecorded";
      }
      if (entered.get() != null && e.kind() != ErrorKind.LOST) {
        throw e;
      }
      return entered.get() != null ? "stopped" : "not_entered kind=" + describe(e);
    }
  }

  private static String scheduledAt(HeldLock run) {
    return run.scheduledAt()
        .map(time -> " scheduled_at=" + DateTimeFormatter.ISO_OFFSET_DATE_TIME.format(time))
        .orElse("");
  }

  private String body(Command command, HeldLock lock, AtomicReference<HeldLock> entered)
      throws OwnError, InterruptedException {
    entered.set(lock);
    Thread.sleep(command.number("time"));
    if (command.has("leaps")) {
      clock.leap(command.time("leaps"));
    }
    if (command.has("fails")) {
      throw new OwnError();
    }
    return "finished";
  }

  private static String crowd(LockRequest request, int count) throws Exception {
    Queue<String> notes = new ConcurrentLinkedQueue<>();
    Callable<Boolean> member =
        () ->
            request.call(
                lock -> {
                  notes.add(Long.toString(lock.token()));
                  Thread.sleep(2);
                  return notes.add(Long.toString(lock.token()));
                });
    for (Future<Boolean> done : THREADS.invokeAll(Collections.nCopies(count, member))) {
      done.get();
    }
    return String.join(",", notes);
  }

  private String campaign(String key, Command command) {
    Election election = client.election(key, command.time("ttl"));
    elections.put(key, election);
    endings.put(key, THREADS.submit(() -> run(election, command)));
    return "begun";
  }

  private String run(Election election, Command command) throws Exception {
    try {
      election.run(lock -> lead(lock, command));
      return "finished";
    } catch (OwnError e) {
      return "own_error";
    }
  }

  private void lead(HeldLock lock, Command command) throws OwnError, InterruptedException {
    keep(lock);
    led.add(lock.resource());
    try {
      while (!concluding.remove(lock.resource())) {
        Thread.sleep(50);
        if (command.has("checks")) {
          lock.check();
        }
      }
    } catch (InterruptedException e) {
      if (!command.has("fails")) {
        throw e;
      }
    } finally {
      led.remove(lock.resource());
    }
    if (command.has("fails")) {
      throw new OwnError();
    }
  }

  private static String check(HeldLock lock) {
    try {
      lock.check();
      return "passed";
    } catch (KunciException e) {
      return "failed";
    }
  }

  private String resign(String key) throws Exception {
    elections.remove(key).close();
    endings.remove(key).get();
    return "resigned";
  }

  private static String after(Step step, String answer) throws Exception {
    step.run();
    return answer;
  }

  static String word(Enum<?> constant) {
    return constant.name().toLowerCase(Locale.ROOT);
  }
}
