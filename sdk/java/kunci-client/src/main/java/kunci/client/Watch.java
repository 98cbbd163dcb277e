package kunci.client;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/**
 * The events of a cluster, in order, without a gap or a repeat; see {@link Client#watch(String)}.
 *
 * <p>A daemon thread reads up to 1,024 events ahead. When its connection breaks or is silent for 15
 * s, it goes on at another node, and tries until the watch or its client is closed.
 */
public final class Watch implements AutoCloseable {
  private static final int AHEAD_MAX = 1_024;

  private final Core core;
  private final Thread reader;
  private final CompletableFuture<Watch> established = new CompletableFuture<>();
  private final Semaphore room = new Semaphore(AHEAD_MAX);

  /** An empty item marks the end. */
  private final BlockingQueue<Optional<Event>> arrived = new LinkedBlockingQueue<>();

  private volatile Throwable failure;
  private volatile boolean isClosed;

  private Watch(Core core, EventStream events) {
    this.core = core;
    reader = Workers.daemon("kunci-watch", () -> read(events));
  }

  static Watch open(Core core, EventStream events) throws InterruptedException {
    Futures.checkInterrupt();
    var watch = new Watch(core, events);
    core.watches.add(watch);
    watch.reader.start();
    try {
      return Futures.await(watch.established, Watch::close);
    } catch (InterruptedException e) {
      watch.close();
      throw e;
    }
  }

  /**
   * Waits for the next event.
   *
   * @throws KunciException when the watch has ended: {@link ErrorKind#CLOSED} after a close, or a
   *     refusal. Its code is {@code compacted} if the next events aren't kept any more or names
   *     have moved to another cell, or {@code other_history} if another cluster answers; then list
   *     again, and watch from that revision. It is {@code unauthenticated} or {@code forbidden} if
   *     the client has lost its access
   * @throws InterruptedException when the thread is interrupted; the watch goes on
   */
  public Event next() throws InterruptedException {
    return deliver(arrived.take());
  }

  /** Does the same as {@link #next}, but returns nothing if no event comes within this time. */
  public Optional<Event> poll(Duration wait) throws InterruptedException {
    return Optional.ofNullable(arrived.poll(Nanos.of("the wait", wait), TimeUnit.NANOSECONDS))
        .map(this::deliver);
  }

  /** Ends the watch, and each call that waits for an event. */
  @Override
  public void close() {
    isClosed = true;
    arrived.add(Optional.empty());
    reader.interrupt();
  }

  private Event deliver(Optional<Event> item) {
    if (isClosed || item.isEmpty()) {
      arrived.add(Optional.empty());
      throw isClosed ? closedError() : Futures.fromHere(failure);
    }
    room.release();
    return item.get();
  }

  private void read(EventStream events) {
    try (events) {
      events.connect();
      established.complete(this);
      while (true) {
        room.acquire();
        arrived.add(Optional.of(events.next()));
      }
    } catch (Throwable e) {
      failure = e instanceof InterruptedException ? closedError() : e;
      core.watches.remove(this);
      established.completeExceptionally(failure);
      arrived.add(Optional.empty());
    }
  }

  private static KunciException closedError() {
    return new KunciException(
        ErrorKind.CLOSED,
        Certainty.NOT_APPLIED,
        Retry.NEVER,
        "the watch or its client is closed: make a new one");
  }
}
