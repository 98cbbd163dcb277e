package kunci.client.junit;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import kunci.client.LockState;
import kunci.client.Loss;
import kunci.client.TestClock;

/**
 * A process of {@code kunci test-server}, and clients whose clock moves with the server's.
 *
 * <p>The program is {@code $KUNCI_BIN}, or else {@code kunci} on the {@code PATH}. It ends with
 * this JVM at the latest. Any thread may call any method. Methods throw {@link
 * IllegalStateException} when the server refuses a command or can't be reached. This class needs no
 * JUnit.
 */
public final class TestServer implements AutoCloseable {
  /** No policy allows a longer lease. */
  private static final Duration BEYOND_EVERY_LEASE = Duration.ofDays(367);

  private final ServerProcess process;
  private final TestClock clock = new TestClock();
  private final List<Client> clients = new CopyOnWriteArrayList<>();
  private final AtomicBoolean isClosed = new AtomicBoolean();

  private TestServer(String... options) {
    process = new ServerProcess(System.getenv("KUNCI_BIN"), options);
  }

  /** Starts a server on a free port of loopback, and waits until it serves. */
  public static TestServer start() {
    return new TestServer();
  }

  /** Starts a server that requires an access token. Clients of this fixture send it. */
  public static TestServer startWithAccess() {
    return new TestServer("--access");
  }

  /** Returns the server's {@code host:port}. */
  public String endpoint() {
    return process.announced("endpoint").orElseThrow();
  }

  /** Returns the access token of a server that requires one. */
  public Optional<String> accessToken() {
    return process.announced("accessToken");
  }

  /** Connects a new client, which is closed with this fixture. */
  public Client client() {
    return client(options -> {});
  }

  /** Connects a new client with other options, as in {@code client(it -> it.owner("a"))}. */
  public Client client(Consumer<Client.Builder> options) {
    Client.Builder builder = Client.builder().clock(clock);
    accessToken().ifPresent(builder::accessToken);
    options.accept(builder);
    Client client = builder.connect(endpoint());
    clients.add(client);
    return client;
  }

  /**
   * Moves the clocks ahead by whole milliseconds, the clients' first. Nothing is renewed in
   * between, so a time beyond the TTL loses a lock.
   */
  public void advance(Duration time) {
    if (time.isNegative()) {
      throw new IllegalArgumentException("found " + time + ": clocks only move ahead");
    }
    process.post("clock", Map.of("prepare", true));
    clock.advance(Duration.ofMillis(time.toMillis()));
    process.post("clock", Map.of("advanceMs", time.toMillis()));
  }

  /**
   * Stops the server's and the clients' clocks: only {@link #advance} ends a lease or a wait, or
   * makes a renewal due.
   */
  public void freeze() {
    process.post("clock", Map.of("frozen", true));
    clock.freeze();
  }

  /** Lets the clocks go on. */
  public void unfreeze() {
    clock.unfreeze();
    process.post("clock", Map.of("frozen", false));
  }

  /** Lets the lease of a lock expire now, and returns once its holder knows. */
  public void lose(HeldLock lock) {
    lose(lock, Loss.EXPIRED);
  }

  /**
   * Does the same as {@link #lose(String, Loss)} to the lease of a lock, and returns once the
   * holder knows.
   */
  public void lose(HeldLock lock, Loss how) {
    if (lock.state() == LockState.LOST) {
      throw new IllegalStateException(lock + " has ended before: expected a lock that is held");
    }
    process.post(
        "lose",
        Map.of("resource", lock.resource(), "how", word(how), "fencingToken", lock.grantToken()));
    // A release by the holder in the meantime cancels the future, and ends the wait as well.
    lock.lost().exceptionally(released -> how).completeOnTimeout(how, 1, TimeUnit.SECONDS).join();
    try {
      // The server's report is missed when the lease's connection is gone. Then a renewal tells.
      lock.keepBetween(lock.remaining().plusMillis(1), BEYOND_EVERY_LEASE);
    } catch (LockLostException known) {
      return;
    } catch (KunciException e) {
      throw new IllegalStateException("the holder can't learn of its loss: " + e.getMessage(), e);
    }
    throw new IllegalStateException(lock + " is still held: expected a lock of this server");
  }

  /** Lets the oldest lease on a resource expire now. */
  public void lose(String resource) {
    lose(resource, Loss.EXPIRED);
  }

  /**
   * Ends the oldest lease on a resource now, as {@code EXPIRED}, {@code FORCED} or {@code
   * ABANDONED}.
   */
  public void lose(String resource, Loss how) {
    process.post("lose", Map.of("resource", resource, "how", word(how)));
  }

  /** Selects the next request of a kind, as in {@code answers(ACQUIRE).drop()}. */
  public Answers answers(Operation operation) {
    return new Answers(Map.of("op", word(operation)));
  }

  /** Breaks every open connection once. New ones work. */
  public void cutLinks() {
    process.post("links", Map.of("do", "cut"));
  }

  /** Holds back the bytes of all connections until {@link #restoreLinks}. */
  public void silenceLinks() {
    process.post("links", Map.of("do", "silent"));
  }

  /** Ends {@link #silenceLinks}. */
  public void restoreLinks() {
    process.post("links", Map.of("do", "back"));
  }

  /**
   * Lets the owner {@code other} hold a free resource for an hour, and returns its fencing token.
   */
  public long hold(String resource) {
    return hold(resource, "other", Duration.ofHours(1));
  }

  /** Lets somebody else hold a free resource without renewals, and returns its fencing token. */
  public long hold(String resource, String owner, Duration ttl) {
    return (Long)
        process
            .post("hold", Map.of("resource", resource, "owner", owner, "ttlMs", ttl.toMillis()))
            .get("fencingToken");
  }

  /** Ends a {@link #hold}. */
  public void release(String resource) {
    process.post("hold", Map.of("release", resource));
  }

  /**
   * Makes the server refuse requests as during an election, for this much real time. It returns at
   * once.
   */
  public void noLeader(Duration time) {
    process.post("leader", Map.of("do", "none", "ms", time.toMillis()));
  }

  /** Ends {@link #noLeader} early. */
  public void restoreLeader() {
    process.post("leader", Map.of("do", "back"));
  }

  /**
   * Ends all leases, waits and faults, unfreezes, and empties the journal. Fencing tokens keep
   * growing.
   */
  public void reset() {
    clock.unfreeze();
    process.post("reset", Map.of());
  }

  /** Returns the requests about locks that the server still remembers, the oldest first. */
  public List<JournalEntry> journal() {
    List<?> entries = (List<?>) process.get("journal").get("entries");
    return entries.stream().map(entry -> entryOf((Map<?, ?>) entry)).toList();
  }

  /** Closes the clients and ends the server. Locks that are still held are lost. */
  @Override
  public void close() {
    if (isClosed.getAndSet(true)) {
      return;
    }
    try (process) {
      try {
        // Faults would make the clients' last cancels and releases wait.
        reset();
      } finally {
        clients.forEach(Client::close);
        clock.advance(BEYOND_EVERY_LEASE);
      }
    }
  }

  private static JournalEntry entryOf(Map<?, ?> entry) {
    return new JournalEntry(
        Operation.valueOf(((String) entry.get("op")).toUpperCase(Locale.ROOT)),
        (String) entry.get("resource"),
        (String) entry.get("request"),
        Optional.ofNullable((String) entry.get("answer")),
        Optional.ofNullable((String) entry.get("fault")));
  }

  private static String word(Enum<?> constant) {
    return constant.name().toLowerCase(Locale.ROOT);
  }

  /**
   * A selection of future requests, whose answers can be dropped, delayed or refused. It is
   * immutable.
   */
  public final class Answers {
    private final Map<String, Object> order;

    private Answers(Map<String, Object> order) {
      this.order = order;
    }

    /** Selects only requests about this resource. */
    public Answers about(String resource) {
      return with("resource", resource);
    }

    /** Selects this many requests instead of one. */
    public Answers times(int count) {
      return with("count", count);
    }

    /** Applies the requests, and never answers them. */
    public void drop() {
      send("drop");
    }

    /** Applies the requests, and answers them after this much real time. */
    public void delay(Duration time) {
      with("ms", time.toMillis()).send("delay");
    }

    /** Refuses the requests with a code such as {@code overloaded}, and doesn't apply them. */
    public void refuse(String code) {
      with("code", code).send("refuse");
    }

    private Answers with(String name, Object value) {
      Map<String, Object> more = new HashMap<>(order);
      more.put(name, value);
      return new Answers(more);
    }

    private void send(String fault) {
      process.post("answers", with("do", fault).order);
    }
  }
}
