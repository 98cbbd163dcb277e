package kunci.client;

import java.nio.file.Path;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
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
 * code: futures are completed on other daemon threads, which the client starts as needed.
 */
public final class Client implements AutoCloseable {
  private final Core core;

  private Client(Core core) {
    this.core = core;
  }

  /** Connects with the default options; see {@link Builder#connect}. */
  public static Client connect(String... endpoints) {
    return builder().connect(endpoints);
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
    return new Election(this, resource, ttl);
  }

  /**
   * Asks who holds a resource. It takes 5 s at most, and an interrupt doesn't end it.
   *
   * @throws KunciException when the name is invalid, or no server answers
   */
  public Status status(String resource) {
    return Futures.join(core.status(resource));
  }

  /** Does the same as {@link #status} without blocking. */
  public CompletableFuture<Status> statusAsync(String resource) {
    return Futures.relay(core.status(resource), core.workers, unwanted -> {});
  }

  /** Returns the owner of this client's locks, as others see it. */
  public String owner() {
    return core.owner;
  }

  /**
   * Ends every acquire with {@link ErrorKind#CLOSED}, and waits for the cancels and releases that
   * are under way, which take 5 s each at most. It ends the sessions that have no lock.
   *
   * <p>It releases no held lock, so that work under way keeps its lock. The client's threads and
   * connections end with its last lock.
   */
  @Override
  public void close() {
    core.close();
  }

  @Override
  public String toString() {
    return "Client[owner=" + core.owner + "]";
  }

  /** The options of a client. A builder belongs to one thread. */
  public static final class Builder {
    private String owner;
    private Duration patience = Duration.ofSeconds(5);
    private boolean bestEffort;
    private Optional<Boolean> sessions = Optional.empty();
    private boolean discover = true;
    private Path ca;
    private Path certificate;
    private Path key;
    private Supplier<AccessToken> accessToken = AccessToken::none;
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
     * Sets the retry timeout: how long an acquire is retried while servers answer that they are
     * unavailable, for example during a leader election. The default is 5 s.
     */
    public Builder patience(Duration patience) {
      this.patience = Objects.requireNonNull(patience, "patience");
      return this;
    }

    /**
     * Lets the client take locks on a cluster without a quorum, where a lock may get two holders
     * when a node dies or the network splits. By default an acquire there fails with {@link
     * ErrorKind#REFUSED} and the code {@code best_effort}.
     */
    public Builder bestEffort(boolean isAllowed) {
      this.bestEffort = isAllowed;
      return this;
    }

    /**
     * Keeps all locks with the same TTL in one session, so that one request renews them all. They
     * become uncertain and lost together. The default is true under {@code kunci guard}, which ends
     * the sessions when the process has exited, and false otherwise.
     *
     * <p>Adopted locks, locks with a {@link LockRequest#requestId} and locks on a cluster without
     * sessions are still renewed singly.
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

    /** Counts leases on a clock that a test moves. This is for tests only. */
    public Builder clock(TestClock clock) {
      this.clock = clock.asClock();
      return this;
    }

    /**
     * Makes the client, and waits until a node has answered or each has failed. An interrupt
     * doesn't end this wait.
     *
     * @param endpoints some nodes of the cluster; each is {@code host:port}, or several with commas
     * @throws KunciException when an option is invalid, or no node can be reached
     */
    public Client connect(String... endpoints) {
      Client client = build(endpoints);
      try {
        Futures.join(client.core.<Void>submit(client.core.links::whenAnyIsUp));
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
      List<Endpoint> nodes = Endpoint.parseAll(ca != null, endpoints);
      String name = owner == null ? Names.defaultOwner() : Names.owner(owner);
      if (certificate != null && ca == null) {
        throw Errors.invalid("a client certificate needs TLS: name the authority with ca()");
      }
      Tls tls =
          ca == null
              ? null
              : new Tls(
                  TextFile.locate("ca", ca),
                  TextFile.locate("certificate", certificate),
                  TextFile.locate("key", key));
      Optional<Secret> guard = Guardian.guard();
      return new Client(
          Core.start(
              new Core.Settings(
                  nodes,
                  name,
                  Nanos.of("patience", patience),
                  bestEffort,
                  tls,
                  accessToken.get(),
                  clock,
                  sessions.orElse(guard.isPresent()),
                  guard.orElse(null),
                  discover)));
    }
  }
}
