package kunci.client;

import java.time.Duration;
import java.time.OffsetDateTime;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicReference;

/**
 * What the keeper and the program's threads share about one lock.
 *
 * <p>Whoever first sees that the lock is lost records it, so a renewal that the keeper publishes a
 * moment later can't bring the lock back.
 */
final class Holding {
  static {
    // The JVM links each atomic operation at its first use, which needs memory. So this runs the
    // operations that a notice needs, down to a future with several stages.
    new AtomicReference<Loss>().compareAndSet(null, Loss.DEADLINE);
    var future = new CompletableFuture<Loss>();
    future.thenAccept(loss -> {}).thenRun(() -> {});
    future.thenRun(() -> {}).thenRun(() -> {});
    future.complete(Loss.DEADLINE);
  }

  final long key;
  final String resource;
  final List<String> resources;
  final Claim claim;
  final String owner;
  final long token;
  final long epoch;
  final Secret leaseId;
  final Optional<OffsetDateTime> scheduledAt;
  final Timing timing;
  final long lockDelay;
  final boolean mayBeRepeated;

  /** Null for a lease that is renewed singly. Only the loop may call its methods. */
  final Session session;

  /**
   * Completes with the loss, or empty at a release. Its stages need memory, so no notice depends on
   * it.
   */
  final CompletableFuture<Optional<Loss>> lost = new CompletableFuture<>();

  /**
   * Completes with the remaining time, or empty when the lock ends first. It is replaced when the
   * lock stops being final.
   */
  volatile CompletableFuture<Optional<Duration>> finalRenewal = new CompletableFuture<>();

  /** When the holder's own limit ends the lock. Only the keeper sets it. */
  volatile long endsAt = Long.MAX_VALUE;

  /** The deadline at the hold limit that a grant in a session has named, once that is near. */
  volatile long grantedLimit = Long.MAX_VALUE;

  /** How many waited at the last renewal. */
  volatile long queueLength;

  /** Whether the holder itself has begun a transfer. */
  volatile boolean isPassedOn;

  private final Clock clock;
  private volatile Facts facts;

  /** Null while the lock is held, and then the value of {@link #lost}. */
  private final AtomicReference<Optional<Loss>> ending = new AtomicReference<>();

  private final Queue<Workers.Task> notices = new ConcurrentLinkedQueue<>();

  /** Null until a thread waits, so that a renewal leaves no latch for the garbage collector. */
  private final AtomicReference<CountDownLatch> nextChange = new AtomicReference<>();

  Holding(
      long key,
      Choices.Wanted wanted,
      Answer.Granted grant,
      Session session,
      Clock clock,
      Facts first) {
    this.key = key;
    this.resource = wanted.resource();
    this.resources = wanted.resources();
    this.claim = wanted.claim();
    this.owner = wanted.owner();
    this.timing = wanted.timing();
    this.lockDelay = wanted.lockDelay();
    this.mayBeRepeated = wanted.mayBeRepeated();
    this.token = grant.token();
    this.epoch = grant.epoch();
    this.leaseId = grant.leaseId();
    this.scheduledAt = grant.scheduledAt();
    this.session = session;
    this.clock = clock;
    this.facts = first;
  }

  LockState state() {
    // Reading the clock may need memory.
    if (recordedLoss() != null) {
      return LockState.LOST;
    }
    long now = clock.now();
    return lossAt(now) != null ? LockState.LOST : facts.stateAt(now);
  }

  /** Returns why the lock isn't held, or null. */
  Loss loss() {
    Loss recorded = recordedLoss();
    return recorded != null ? recorded : lossAt(clock.now());
  }

  long remaining() {
    long now = clock.now();
    return lossAt(now) != null ? 0 : Nanos.clamp(endsAt - now, 0, facts.remainingAt(now));
  }

  boolean isFinal() {
    return facts.isFinal();
  }

  /** Submits the task when the lock is lost, which may be now. A release drops the task. */
  void submitAtLoss(Workers.Task notice) {
    notices.add(notice);
    if (ending.get() != null) {
      sendNotices();
    }
  }

  void checkNotLost() {
    Loss loss = loss();
    if (loss != null) {
      throw new LockLostException(resource, loss);
    }
  }

  void awaitCertain() throws InterruptedException {
    while (state() == LockState.UNCERTAIN) {
      CountDownLatch change =
          nextChange.updateAndGet(known -> known == null ? new CountDownLatch(1) : known);
      // A change that came before the latch has opened nothing.
      if (state() == LockState.UNCERTAIN) {
        change.await();
      }
    }
  }

  /** Takes the renewer's facts, unless the lock has ended. Returns why it had ended, or null. */
  Loss publish(Facts next) {
    if (next.lost() != null) {
      return end(next.lost().asOptional);
    }
    if (recordedLoss() != null) {
      return recordedLoss();
    }
    if (facts.isFinal() && !next.isFinal()) {
      finalRenewal = new CompletableFuture<>();
      // Another thread may have ended the lock, and completed only the old future.
      if (recordedLoss() != null) {
        completeFutures();
      }
    }
    facts = next;
    if (next.isFinal()) {
      finalRenewal.complete(Optional.of(Duration.ofNanos(remaining())));
    }
    open(nextChange.getAndSet(null));
    return recordedLoss();
  }

  /** Whether the lock was released or transferred. */
  boolean isGivenUp() {
    Loss loss = recordedLoss();
    return loss == Loss.RELEASED || loss == Loss.TRANSFERRED;
  }

  /** Whether the lock has ended, and not by its holder's own release or transfer. */
  boolean isTakenAway() {
    return loss() != null && ending.get().isPresent() && !isPassedOn;
  }

  Request.Release release(Closing closing) {
    return new Request.Release(
        resource, leaseId, closing, session == null ? null : session.proof());
  }

  void noteQueue(Renewal renewal) {
    if (renewal instanceof Renewal.Renewed renewed) {
      queueLength = renewed.queueLength();
    }
  }

  void lose(Loss loss) {
    end(loss.asOptional);
  }

  /** Does the part of {@link #lose} that needs no memory. {@link #completeFutures} is the rest. */
  void announce(Loss loss) {
    ending.compareAndSet(null, loss.asOptional);
    sendNotices();
  }

  void announceIfDue(long now) {
    Loss loss = lossByTime(now);
    if (loss != null) {
      announce(loss);
    }
  }

  /** When the lock is lost unless it is renewed. */
  long dueAt() {
    return Math.min(endsAt, facts.deadline());
  }

  void completeFutures() {
    lost.complete(ending.get());
    finalRenewal.complete(Optional.empty());
  }

  /** Ends the lock by its holder's wish, and returns why it was lost before, or null. */
  Loss giveUp() {
    Loss before = loss();
    return before != null ? before : end(Optional.empty());
  }

  /** Does the same as {@link #giveUp} for a transfer, which listeners hear of as a loss. */
  Loss passOn() {
    Loss before = loss();
    if (before == null) {
      isPassedOn = true;
    }
    return before != null ? before : end(Loss.TRANSFERRED.asOptional);
  }

  private Loss recordedLoss() {
    Optional<Loss> end = ending.get();
    return end == null ? null : end.orElse(Loss.RELEASED);
  }

  private Loss lossByTime(long now) {
    Facts known = facts;
    boolean isAtLimit =
        (now >= endsAt && endsAt <= known.deadline())
            || (now >= grantedLimit && grantedLimit == known.deadline());
    return isAtLimit ? Loss.HOLD_LIMIT : known.lossAt(now);
  }

  private Loss lossAt(long now) {
    Loss loss = lossByTime(now);
    if (loss != null) {
      lose(loss);
    }
    return recordedLoss();
  }

  /** Returns why the lock had ended before, or null. */
  private Loss end(Optional<Loss> how) {
    if (!ending.compareAndSet(null, how)) {
      return recordedLoss();
    }
    sendNotices();
    completeFutures();
    return null;
  }

  private static void open(CountDownLatch change) {
    if (change != null) {
      change.countDown();
    }
  }

  private void sendNotices() {
    open(nextChange.get());
    for (Workers.Task notice = notices.poll(); notice != null; notice = notices.poll()) {
      if (ending.get().isPresent()) {
        notice.submit();
      }
    }
  }
}
