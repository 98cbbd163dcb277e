package kunci.client;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * One candidate in the election of a leader, who is the holder of a resource. Candidates lead in
 * the order in which they began to campaign.
 */
public final class Election implements AutoCloseable {
  private static final long WARN_EVERY = 60 * Nanos.SECOND;

  private final Client client;
  private final String resource;
  private final LockRequest request;
  private final CountDownLatch closed = new CountDownLatch(1);

  /** How to stop each campaign and body that is under way. */
  private final Set<Runnable> stops = ConcurrentHashMap.newKeySet();

  /** Runs a body once, and notes how its lock stood when it ended. */
  private static final class Term<E extends Exception> implements LockedTask<E> {
    private final HeldLock lock;
    private final LockedTask<E> body;

    /** It stays true if the lock is lost before the body begins. */
    private boolean endedInDoubt = true;

    /** What the body threw, or null. */
    Exception error;

    Term(HeldLock lock, LockedTask<E> body) {
      this.lock = lock;
      this.body = body;
    }

    @Override
    public void run(HeldLock held) throws E, InterruptedException {
      try {
        body.run(held);
      } catch (Exception e) {
        error = e;
        throw e;
      } finally {
        endedInDoubt = lock.hasFailedCheck || lock.holding.isTakenAway();
      }
    }

    /** A loss may also show only in the answer to the release. */
    boolean wasCutShort() {
      return endedInDoubt
          || (!lock.holding.isPassedOn
              && lock.released.handle((none, e) -> e instanceof LockLostException).getNow(false));
    }
  }

  Election(Client client, String resource, Duration ttl, String metadata) {
    this.client = client;
    this.resource = resource;
    this.request = client.lock(resource).ttl(ttl).metadata(metadata);
  }

  /**
   * Waits without limit until this candidate leads, through every error that may be retried. Such
   * errors are logged, at most once a minute.
   *
   * @return the leader's lock; releasing it resigns
   * @throws KunciException an error that would come again, or {@link ErrorKind#CLOSED} when the
   *     client or this election is closed
   * @throws InterruptedException when the thread is interrupted before or while it waits
   */
  public HeldLock campaign() throws InterruptedException {
    long pause = 0;
    long warnAt = Loop.now();
    while (!closed.await(pause, TimeUnit.NANOSECONDS)) {
      CompletableFuture<HeldLock> lock = request.start();
      Runnable stop = onClose(() -> lock.completeExceptionally(closedError()));
      try {
        return Futures.await(lock, HeldLock::discard);
      } catch (KunciException e) {
        if (e.retry() == Retry.NEVER) {
          throw e;
        }
        if (Loop.now() >= warnAt) {
          warnAt = Loop.now() + WARN_EVERY;
          warn(
              "the campaign for " + resource + " goes on after an error: " + e.getMessage(),
              /* cause= */ null);
        }
        pause = Math.max(Round.PAUSE, e.retryAfter().toNanos());
      } finally {
        stops.remove(stop);
      }
    }
    throw closedError();
  }

  /** Asks who leads; it waits and fails as {@link Client#status} does. */
  public Optional<Holder> leader() {
    return client.status(resource).holder();
  }

  /**
   * Campaigns, and runs the body on this thread while this candidate leads. At a loss it interrupts
   * the body, and waits for its end.
   *
   * <p>If the lock is lost when the body ends, or its last {@link HeldLock#check} has failed, this
   * method resigns, logs the body's exception if there is one, and campaigns again. Otherwise it
   * resigns, and ends as the body did. It also resigns and returns when this election is closed.
   *
   * <p>An interrupt from elsewhere ends it too. But a thread has one interrupt status, so an
   * interrupt at the moment of a loss can be taken for that loss; {@link #close} is never missed.
   *
   * @throws E the body's own error, if its lock was in no doubt
   * @throws KunciException as {@link #campaign} does
   * @throws InterruptedException when somebody else interrupted the campaign or the body
   */
  public <E extends Exception> void run(LockedTask<E> body) throws E, InterruptedException {
    Objects.requireNonNull(body, "body");
    try {
      boolean isDone = false;
      while (!isDone) {
        isDone = lead(campaign(), body);
      }
    } catch (KunciException e) {
      if (e.kind() != ErrorKind.CLOSED || !isClosed()) {
        throw e;
      }
    }
  }

  /**
   * Ends this candidate's campaigns, and interrupts the body of {@link #run}, which then resigns.
   * It doesn't wait for that, and doesn't release a lock that {@link #campaign} has returned.
   */
  @Override
  public void close() {
    closed.countDown();
    stops.forEach(Runnable::run);
  }

  /** Runs the body for one term, and tells whether that ends {@link #run}. */
  private <E extends Exception> boolean lead(HeldLock lock, LockedTask<E> body)
      throws E, InterruptedException {
    Scope scope = new Scope(lock);
    Term<E> term = new Term<>(lock, body);
    Runnable stop = onClose(() -> scope.stop(closedError()));
    try {
      scope.run(term);
      if (!term.wasCutShort()) {
        return true;
      }
    } catch (InterruptedException fromElsewhere) {
      throw fromElsewhere;
    } catch (Exception e) {
      if (!term.wasCutShort()) {
        throw e;
      }
    } finally {
      stops.remove(stop);
    }
    if (term.error != null) {
      warn(
          "the leader of "
              + resource
              + " campaigns again, as its lock is lost or uncertain; its body failed: "
              + term.error,
          term.error);
    }
    return false;
  }

  /** The cause may be null. */
  private static void warn(String message, Exception cause) {
    Workers.logger().log(Level.WARNING, message, cause);
  }

  private Runnable onClose(Runnable stop) {
    stops.add(stop);
    if (isClosed()) {
      stop.run();
    }
    return stop;
  }

  private boolean isClosed() {
    return closed.getCount() == 0;
  }

  private static KunciException closedError() {
    return new KunciException(
        ErrorKind.CLOSED, Certainty.UNKNOWN, Retry.NEVER, "the election is closed: make a new one");
  }
}
