package kunci.client;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicReference;

/**
 * What the keeper and the program's threads share about one lock.
 *
 * <p>Whoever first sees that the lock is lost records it, so a renewal that the keeper publishes a
 * moment later can't bring the lock back.
 */
final class Holding {
  final long key;
  final String resource;
  final List<String> resources;
  final String owner;
  final long token;
  final long epoch;
  final Secret leaseId;
  final Timing timing;
  final boolean mayBeRepeated;

  /** Null for a lease that is renewed singly. Only the loop may call its methods. */
  final Session session;

  /** Completes with the loss, or empty at a release. */
  final CompletableFuture<Optional<Loss>> lost = new CompletableFuture<>();

  /** Completes with the remaining time, or empty when the lock ends first. */
  final CompletableFuture<Optional<Duration>> finalRenewal = new CompletableFuture<>();

  /** When the holder's own limit ends the lock. Only the keeper sets it. */
  volatile long endsAt = Long.MAX_VALUE;

  /** How many waited at the last renewal. */
  volatile long queueLength;

  /** Whether the holder itself has begun a transfer. */
  volatile boolean isPassedOn;

  private final Clock clock;
  private final AtomicReference<Facts> facts;
  private final AtomicReference<CountDownLatch> nextChange =
      new AtomicReference<>(new CountDownLatch(1));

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
    this.owner = wanted.owner();
    this.timing = wanted.timing();
    this.mayBeRepeated = wanted.mayBeRepeated();
    this.token = grant.token();
    this.epoch = grant.epoch();
    this.leaseId = grant.leaseId();
    this.session = session;
    this.clock = clock;
    this.facts = new AtomicReference<>(first);
  }

  LockState state() {
    long now = clock.now();
    return factsAt(now).stateAt(now);
  }

  /** Returns why the lock isn't held, or null. */
  Loss loss() {
    return factsAt(clock.now()).lost();
  }

  long remaining() {
    long now = clock.now();
    return Nanos.clamp(endsAt - now, 0, factsAt(now).remainingAt(now));
  }

  boolean isFinal() {
    return facts.get().isFinal();
  }

  void checkNotLost() {
    Loss loss = loss();
    if (loss != null) {
      throw new LockLostException(resource, loss);
    }
  }

  void awaitCertain() throws InterruptedException {
    for (CountDownLatch change = nextChange.get();
        state() == LockState.UNCERTAIN;
        change = nextChange.get()) {
      change.await();
    }
  }

  /** Takes the renewer's facts, unless the lock has ended. Returns why it had ended, or null. */
  Loss publish(Facts next) {
    if (next.lost() != null) {
      return end(next.lost(), Optional.of(next.lost()));
    }
    Loss before = facts.updateAndGet(known -> known.lost() == null ? next : known).lost();
    if (next.isFinal()) {
      finalRenewal.complete(Optional.of(Duration.ofNanos(remaining())));
    }
    signalChange();
    return before;
  }

  /** Whether the lock was released or transferred. */
  boolean isGivenUp() {
    Loss loss = facts.get().lost();
    return loss == Loss.RELEASED || loss == Loss.TRANSFERRED;
  }

  /** The resource stays closed until {@code close} after the grant. */
  Request.Release release(long close) {
    return new Request.Release(resource, leaseId, close, session == null ? null : session.proof());
  }

  void noteQueue(Renewal renewal) {
    if (renewal instanceof Renewal.Renewed renewed) {
      queueLength = renewed.queueLength();
    }
  }

  void lose(Loss loss) {
    end(loss, Optional.of(loss));
  }

  /** Ends the lock by its holder's wish, and returns why it was lost before, or null. */
  Loss giveUp() {
    Loss before = loss();
    return before != null ? before : end(Loss.RELEASED, Optional.empty());
  }

  /** Does the same as {@link #giveUp} for a transfer, which listeners hear of as a loss. */
  Loss passOn() {
    Loss before = loss();
    if (before == null) {
      isPassedOn = true;
    }
    return before != null ? before : end(Loss.TRANSFERRED, Optional.of(Loss.TRANSFERRED));
  }

  private Facts factsAt(long now) {
    Facts known = facts.get();
    Loss loss = now >= endsAt && endsAt <= known.deadline() ? Loss.HOLD_LIMIT : known.lossAt(now);
    if (loss == null) {
      return known;
    }
    lose(loss);
    return facts.get();
  }

  private Loss end(Loss reason, Optional<Loss> pushed) {
    Loss before =
        facts.getAndUpdate(known -> known.lost() == null ? known.lostBy(reason) : known).lost();
    if (before == null) {
      lost.complete(pushed);
      finalRenewal.complete(Optional.empty());
      signalChange();
    }
    return before;
  }

  private void signalChange() {
    nextChange.getAndSet(new CountDownLatch(1)).countDown();
  }
}
