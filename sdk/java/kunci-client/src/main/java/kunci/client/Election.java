package kunci.client;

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
  private final Client client;
  private final String resource;
  private final LockRequest request;
  private final CountDownLatch closed = new CountDownLatch(1);

  /** How to stop each campaign and body that is under way. */
  private final Set<Runnable> stops = ConcurrentHashMap.newKeySet();

  Election(Client client, String resource, Duration ttl, String metadata) {
    this.client = client;
    this.resource = resource;
    this.request = client.lock(resource).ttl(ttl).metadata(metadata);
  }

  /**
   * Waits without limit until this candidate leads, through every error that may be retried.
   *
   * @return the leader's lock; releasing it resigns
   * @throws KunciException an error that would come again, or {@link ErrorKind#CLOSED} when the
   *     client or this election is closed
   * @throws InterruptedException when the thread is interrupted before or while it waits
   */
  public HeldLock campaign() throws InterruptedException {
    long pause = 0;
    while (!closed.await(pause, TimeUnit.NANOSECONDS)) {
      CompletableFuture<HeldLock> lock = request.start();
      Runnable stop = onClose(() -> lock.completeExceptionally(closedError()));
      try {
        return Futures.await(lock, HeldLock::discard);
      } catch (KunciException e) {
        if (e.retry() == Retry.NEVER) {
          throw e;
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
   * the body, waits for its end, and campaigns again. It also resigns and campaigns again when the
   * body throws because {@link HeldLock#check} found the leader's lock uncertain. It resigns and
   * returns when the body ends by itself, or this election is closed.
   *
   * <p>An interrupt from elsewhere ends it too. But a thread has one interrupt status, so an
   * interrupt at the moment of a loss can be taken for that loss; {@link #close} is never missed.
   *
   * @throws E the body's own error, after resigning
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

  /** Runs the body for one term, and tells whether it ended by itself. */
  private <E extends Exception> boolean lead(HeldLock lock, LockedTask<E> body)
      throws E, InterruptedException {
    Scope scope = new Scope(lock);
    Runnable stop = onClose(() -> scope.stop(closedError()));
    try {
      scope.run(body);
      return true;
    } catch (LockLostException e) {
      if (!e.resource().equals(resource)) {
        throw e;
      }
      return false;
    } catch (LockUncertainException e) {
      if (!e.resource().equals(resource)) {
        throw e;
      }
      return false;
    } finally {
      stops.remove(stop);
    }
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
