package kunci.client;

import java.nio.file.Path;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;

/**
 * The connections to one cluster. A program needs one client, and shares it between its threads.
 *
 * <pre>{@code
 * try (Client client = Client.connect("10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400");
 *     HeldLock lock = client.lock("orders/42").acquire()) {
 *   ship(order, lock.token());
 * }
 * }</pre>
 *
 * <p>One daemon thread serves the connections and renews all locks. It never runs the program's
 * code: futures are completed on other daemon threads, which the client starts as needed. The
 * threads that report a loss are started before each acquire, which fails with {@link
 * ErrorKind#UNAVAILABLE} if that is impossible.
 *
 * <p>If the cluster is a cell of a federation, the client connects to the other cells when it needs
 * them.
 */
public final class Client implements AutoCloseable {
  private static final AtomicReference<Client> SHARED = new AtomicReference<>();

  final Core core;

  private Client(Core core) {
    this.core = core;
  }

  /** Connects with the default options; see {@link Builder#connect}. */
  public static Client connect(String... endpoints) {
    return builder().connect(endpoints);
  }

  /**
   * Returns the one client that the whole process may share. The first call makes it from
   * {@linkplain Builder#connect the environment}, and it connects at its first request. Closing it
   * has no effect. If a full heap has ended that client, the next call makes a new one.
   *
   * @throws KunciException when a variable is invalid
   */
  public static Client shared() {
    Client known = SHARED.get();
    if (known == null || known.core.loop.isStopped()) {
      Client made = builder().build();
      if (!SHARED.compareAndSet(known, made)) {
        made.close();
      }
    }
    return SHARED.get();
  }

  /** Returns a builder with the default options. */
  public static Builder builder() {
    return new Builder();
  }

  /**
   * Describes a request for one lock. Nothing is checked or sent before it is acquired.
   *
   * @param resource 1 to 256 bytes of UTF-8 in NFC, without control characters, and without white
   *     space at its ends
   */
  public LockRequest lock(String resource) {
    return locks(List.of(Objects.requireNonNull(resource, "resource")));
  }

  /**
   * Describes a request for one exclusive lock on several resources. It waits in all their queues
   * at once, and gets all or none. The lock has one token, and is renewed, released and lost as a
   * whole.
   *
   * <p>While the request waits, it blocks each queue in which it is first. So it can deadlock with
   * a program that holds one lock and then waits for another, even if that program locks in sorted
   * order. Such a program must ask for all its locks at once too.
   *
   * @param resources 1 to 16 different names in any order, which fit into a request of 4,096 bytes
   */
  public LockRequest locks(Collection<String> resources) {
    return new LockRequest(core, List.copyOf(resources), Choices.DEFAULT);
  }

  /**
   * Takes over a lease that {@link HeldLock#transfer} returned. It first renews the lease to learn
   * how long it lasts. That takes 5 s at most, and an interrupt doesn't end it.
   *
   * @throws KunciException {@link ErrorKind#LEASE_ENDED} when the lease is over. A failed call
   *     doesn't release the lease, so it may be repeated
   */
  public HeldLock adopt(Transferred lease) {
    return Futures.join(core.adopt(lease));
  }

  /**
   * Does the same as {@link #adopt} without blocking. Cancelling the future leaves the lease for
   * another call, or to expire.
   */
  public CompletableFuture<HeldLock> adoptAsync(Transferred lease) {
    return Futures.relay(core.adopt(lease), core.workers, HeldLock::stopRenewing);
  }

  /**
   * Describes an election, whose leader is the holder of a resource.
   *
   * @param ttl the longest time that the candidates wait for a leader that died
   */
  public Election election(String resource, Duration ttl) {
    return election(resource, ttl, "");
  }

  /**
   * Describes an election in which this candidate leads with {@linkplain LockRequest#metadata
   * metadata}, such as its address. Others read it with {@link #inspect}.
   */
  public Election election(String resource, Duration ttl, String metadata) {
    return new Election(this, resource, ttl, metadata);
  }

  /**
   * Asks who holds a resource. It takes 5 s at most, and an interrupt doesn't end it.
   *
   * @throws KunciException when the name is invalid, or no server answers
   */
  public Status status(String resource) {
    return inspect(resource).status();
  }

  /** Does the same as {@link #status} without blocking. */
  public CompletableFuture<Status> statusAsync(String resource) {
    CompletableFuture<LockInfo> info = core.inspect(resource);
    CompletableFuture<Status> status = Futures.cancelling(info);
    Futures.forward(info.thenApply(LockInfo::status), status);
    return Futures.relay(status, core.workers, unwanted -> {});
  }

  /** Does the same as {@link #status}, and also returns the holder's metadata. */
  public LockInfo inspect(String resource) {
    return Futures.join(core.inspect(resource));
  }

  /**
   * Lists the resources that are held, waited for or in a lock-delay.
   *
   * <p>Lists and watches use the nodes' HTTP API through the module {@code java.net.http}, which
   * accepts no host name with an underscore.
   *
   * @param prefix how the names begin; empty for all
   * @throws KunciException when no server is available, or the client may not read these resources
   * @throws InterruptedException when the thread is interrupted
   */
  public Listing list(String prefix) throws InterruptedException {
    return new Reading(core, prefix).list();
  }

  /**
   * Does the same as {@link #list}, with a cursor in place of the revision. A cursor also works for
   * a prefix that spans several cells of a federation.
   */
  public CursorListing listWithCursor(String prefix) throws InterruptedException {
    return new Reading(core, prefix).listWithCursor();
  }

  /**
   * Watches the resources with a prefix. Every event after this call has returned is delivered. It
   * fails as {@link #list} does.
   */
  public Watch watch(String prefix) throws InterruptedException {
    return Watch.open(core, new EventStream(new Reading(core, prefix), ""));
  }

  /**
   * Watches from the first event after a {@link Listing#revision} or an {@link Event#revision}. A
   * prefix that spans several cells of a federation needs {@link #watch(String, String)}.
   *
   * @throws KunciException also with the codes that {@link Watch#next} names
   */
  public Watch watch(String prefix, long after) throws InterruptedException {
    if (after < 0) {
      throw Errors.invalid("the revision is " + after + ": expected one that isn't negative");
    }
    return watch(prefix, Long.toString(after));
  }

  /**
   * Watches from the first event after a {@link CursorListing#cursor} or an {@link Event#cursor}.
   *
   * @throws KunciException also with the codes that {@link Watch#next} names
   */
  public Watch watch(String prefix, String cursor) throws InterruptedException {
    if (Objects.requireNonNull(cursor, "cursor").isEmpty()) {
      throw Errors.invalid("the cursor is empty: pass that of a listing or an event, or none");
    }
    return Watch.open(core, new EventStream(new Reading(core, prefix), cursor));
  }

  /** Returns the owner of this client's locks, as others see it. */
  public String owner() {
    return core.owner;
  }

  /**
   * Ends every acquire and watch with {@link ErrorKind#CLOSED}, and waits for the cancels and
   * releases that are under way, which take 5 s each at most. It ends the sessions that have no
   * lock.
   *
   * <p>It releases no held lock, so that work under way keeps its lock. The client's threads and
   * connections end with its last lock.
   */
  @Override
  public void close() {
    if (this != SHARED.get()) {
      core.close();
    }
  }

  @Override
  public String toString() {
    return "Client[owner=" + core.owner + "]";
  }

  /** The options of a client. A builder belongs to one thread. */
  public static final class Builder {
    private String owner;
    private Duration retryTimeout = Duration.ofSeconds(5);
    private Optional<Boolean> bestEffort = Optional.empty();
    private Optional<Boolean> sessions = Optional.empty();
    private boolean discover = true;
    private Path ca;
    private Path certificate;
    private Path key;
    private Supplier<AccessToken> accessToken;
    private Hooks hooks;
    private Clock clock = BootClock.SYSTEM;

    private Builder() {}

    /**
     * Sets the name under which others see the locks: 1 to 128 bytes. The default is {@code
     * host-pid}.
     */
    public Builder owner(String owner) {
      this.owner = Objects.requireNonNull(owner, "owner");
      return this;
    }

    /**
     * Sets how long an acquire is retried while servers answer that they are unavailable, for
     * example during a leader election. The default is 5 s, and zero turns these retries off. It
     * doesn't end the wait of a request that may be in the queue. An acquire that gets no answer
     * fails this long after its wait, or 5 s after it if that is later.
     */
    public Builder retryTimeout(Duration retryTimeout) {
      this.retryTimeout = Objects.requireNonNull(retryTimeout, "retryTimeout");
      return this;
    }

    /**
     * Lets the client take locks on a cluster without a quorum, where a lock may get two holders
     * when a node dies or the network splits. By default an acquire there fails with {@link
     * ErrorKind#REFUSED} and the code {@code best_effort}.
     */
    public Builder bestEffort(boolean isAllowed) {
      this.bestEffort = Optional.of(isAllowed);
      return this;
    }

    /**
     * Keeps all locks with the same TTL in one session, so that one request renews them all. They
     * become uncertain and lost together. The default is true under {@code kunci guard}, which ends
     * the sessions when the process has exited, and false otherwise.
     *
     * <p>Adopted locks and locks with a {@link LockRequest#requestId} are still renewed singly.
     */
    public Builder sessions(boolean isOn) {
      this.sessions = Optional.of(isOn);
      return this;
    }

    /**
     * Sets whether the client also connects to the other members that the nodes name, so that it
     * outlives the replacement of the nodes that it was given. The default is true.
     */
    public Builder discover(boolean isOn) {
      this.discover = isOn;
      return this;
    }

    /**
     * Turns TLS on, and trusts the CA certificates in this PEM file, which is read for each
     * connection.
     */
    public Builder ca(Path file) {
      this.ca = Objects.requireNonNull(file, "file");
      return this;
    }

    /**
     * Sets the client certificate. Both files are PEM as {@code kunci cert client} writes them, the
     * key in unencrypted PKCS #8. They are read for each connection. This needs {@link #ca}.
     */
    public Builder certificate(Path certificate, Path key) {
      this.certificate = Objects.requireNonNull(certificate, "certificate");
      this.key = Objects.requireNonNull(key, "key");
      return this;
    }

    /** Authenticates the client with this access token. */
    public Builder accessToken(String token) {
      Objects.requireNonNull(token, "token");
      accessToken = () -> AccessToken.given(token);
      return this;
    }

    /**
     * Authenticates the client with the access token in a file. The file is read again when a node
     * refuses the token, so it can be replaced while locks are held.
     */
    public Builder accessTokenFile(Path file) {
      Objects.requireNonNull(file, "file");
      accessToken = () -> AccessToken.inFile(TextFile.locate("accessTokenFile", file));
      return this;
    }

    /** Reports acquires, releases and losses to these callbacks. */
    public Builder hooks(Hooks hooks) {
      this.hooks = Objects.requireNonNull(hooks, "hooks");
      return this;
    }

    /** Counts leases on a clock that a test moves. This is for tests only. */
    public Builder clock(TestClock clock) {
      this.clock = clock.asClock();
      return this;
    }

    /**
     * Makes the client, and waits until a node has answered or each has failed. An interrupt
     * doesn't end this wait.
     *
     * <p>Without endpoints, and only then, the environment fills in the options that weren't set.
     * An empty variable counts as unset.
     *
     * <ul>
     *   <li>{@code KUNCI_ENDPOINTS}, by default {@code 127.0.0.1:7400}
     *   <li>{@code KUNCI_CA_FILE}: see {@link #ca}
     *   <li>{@code KUNCI_CERT_FILE} with {@code KUNCI_KEY_FILE}: see {@link #certificate}
     *   <li>{@code KUNCI_ACCESS_TOKEN_FILE}, or else {@code KUNCI_ACCESS_TOKEN}: see {@link
     *       #accessTokenFile}
     *   <li>{@code KUNCI_BEST_EFFORT}, one of 1, true, 0 and false: see {@link #bestEffort}
     * </ul>
     *
     * @param endpoints some nodes of the cluster; each is {@code host:port}, or several with commas
     * @throws KunciException when an option is invalid, or no node can be reached
     */
    public Client connect(String... endpoints) {
      Client client = build(endpoints);
      try {
        Futures.join(client.core.<Void>submit(client.core.cells.home.links::whenAnyIsUp));
        return client;
      } catch (KunciException e) {
        client.close();
        throw e;
      }
    }

    /**
     * Makes a client that connects at its first request, for programs that must start while the
     * cluster is unreachable.
     *
     * @param endpoints as for {@link #connect}
     * @throws KunciException when an option is invalid
     */
    public Client build(String... endpoints) {
      return new Client(Core.start(settings(System.getenv(), endpoints)));
    }

    Core.Settings settings(Map<String, String> variables, String... endpoints) {
      // The environment's credentials are for the environment's cluster only.
      Environment environment =
          endpoints.length == 0 ? new Environment(variables) : Environment.EMPTY;
      Tls tls = tls(environment);
      Optional<Secret> guard = Guardian.guard();
      return new Core.Settings(
          endpoints.length == 0
              ? environment.endpoints(tls != null)
              : Endpoint.parseAll(tls != null, endpoints),
          owner == null ? Names.defaultOwner() : Names.owner(owner),
          Nanos.of("retryTimeout", retryTimeout),
          bestEffort.orElseGet(environment::bestEffort),
          tls,
          accessToken == null ? environment.accessToken() : accessToken.get(),
          clock,
          sessions.orElse(guard.isPresent()),
          guard.orElse(null),
          discover,
          hooks);
    }

    /** Returns null without TLS. */
    private Tls tls(Environment environment) {
      Path authority = ca == null ? environment.ca().orElse(null) : TextFile.locate("ca", ca);
      Path chain =
          certificate == null
              ? environment.certificate().orElse(null)
              : TextFile.locate("certificate", certificate);
      Path chainKey =
          certificate == null ? environment.keyOf(chain).orElse(null) : TextFile.locate("key", key);
      if (chain != null && authority == null) {
        throw Errors.invalid(
            "a client certificate needs TLS: name the authority with "
                + (certificate == null ? "KUNCI_CA_FILE" : "ca()"));
      }
      return authority == null ? null : new Tls(authority, chain, chainKey);
    }
  }
}
