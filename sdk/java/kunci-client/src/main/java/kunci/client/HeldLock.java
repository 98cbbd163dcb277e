package kunci.client;

import java.time.Duration;
import java.time.OffsetDateTime;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;

/**
 * A lock that is renewed in the background until it is released or lost. It belongs to no thread.
 *
 * <p>This object doesn't prove that the lock is still held: the process may have been paused or cut
 * off for longer than the lease lasts. Call {@link #check} before each step, and send {@link
 * #token} with each write, so that the protected resource can refuse an earlier holder.
 *
 * <p>In a transaction of Spring, every way to release returns at once, and takes effect when that
 * transaction has ended. If the lock is lost before, the commit fails with {@link
 * LockLostException}.
 *
 * <p>Only on Linux and macOS does the client's clock count the time during a suspend.
 *
 * <p>A lock that becomes garbage without a release is still renewed, because its work may go on.
 * The client logs a warning.
 */
public final class HeldLock implements AutoCloseable {
  final Core core;
  final Holding holding;

  /** The one that granted the lock. */
  private final Cell cell;

  private final AtomicBoolean isGivenBack = new AtomicBoolean();
  final CompletableFuture<Void> released = new CompletableFuture<>();

  /** The work for which the next release waits, or null. */
  private final AtomicReference<WorkEnd> unfinished = new AtomicReference<>();

  /** Null in a program without Spring's transactions. */
  private final TransactionEnd transactions;

  /** What the holder's release has asked for, or null before it. */
  private volatile Closing givenBackWith;

  /** What the job under this lock has thrown, or null. */
  volatile Class<? extends Throwable> jobFailure;

  /** The thread that began a transfer, or null. */
  volatile Thread transferredBy;

  /**
   * Whether the last {@link #check} or {@link #awaitCertain} has found the lock uncertain or lost.
   */
  volatile boolean hasFailedCheck;

  HeldLock(Cell cell, Holding holding) {
    this.core = cell.core;
    this.cell = cell;
    this.holding = holding;
    transactions = TransactionEnd.of(this);
  }

  /**
   * Returns the locked resource. For a lock on several, it returns the first of {@link #resources}.
   */
  public String resource() {
    return holding.resource;
  }

  /** Returns all locked resources, in the order of their names' bytes. */
  public List<String> resources() {
    return holding.resources;
  }

  /**
   * Returns the fencing token: 1 to 2<sup>53</sup> − 1. The token of an exclusive lock is larger
   * than that of every earlier grant. Shared holders or holders of permits that overlap without a
   * gap all get the token of the first one (the epoch), so a fence accepts them all.
   */
  public long token() {
    return holding.epoch;
  }

  /**
   * Returns the token of this particular lease, which identifies it in a status, in the audit log
   * and to operators. For an exclusive lock it equals {@link #token}. Don't use it for fencing.
   */
  public long grantToken() {
    return holding.token;
  }

  /**
   * Returns the time for which a job with a {@linkplain LockRequest#cron calendar} runs, with the
   * offset of its zone. Every attempt gets the same time, so it can serve as an idempotency key or
   * as the date of a report. Other locks, and adopted ones, have none.
   */
  public Optional<OffsetDateTime> scheduledAt() {
    return holding.scheduledAt;
  }

  /**
   * Returns how many requests were waiting at the last renewal, so that a holder can decide to
   * release early. It is zero before the first renewal, and in a session until the hold limit is
   * near. For a lock on several resources, it is the longest queue.
   */
  public long queueLength() {
    return holding.queueLength;
  }

  /** Returns the lease id. It is enough to renew and release the lock, so keep it secret. */
  public String leaseId() {
    return holding.leaseId.reveal();
  }

  /**
   * Returns the owner, as others see it. For an adopted lock it is the client's owner, while others
   * see the one that the transfer named.
   */
  public String owner() {
    return holding.owner;
  }

  /**
   * Returns the current state, computed from the clock. A released lock is {@link LockState#LOST}.
   */
  public LockState state() {
    return holding.state();
  }

  /** Returns why the lock isn't held any more, or nothing while it is. */
  public Optional<Loss> loss() {
    return Optional.ofNullable(holding.loss());
  }

  /**
   * Returns how long the lock is certainly held if no renewal succeeds; zero once it is lost. The
   * time counts from before the last answered request was sent, minus a margin of 1 % of the TTL
   * and 30 ms.
   */
  public Duration remaining() {
    return Duration.ofNanos(holding.remaining());
  }

  /**
   * Returns if new work may start. It asks no server.
   *
   * @throws LockUncertainException while renewals are failing
   * @throws LockLostException when the lock is lost or released
   */
  public void check() {
    boolean isHeld = state() == LockState.HELD;
    hasFailedCheck = !isHeld;
    if (!isHeld) {
      holding.checkNotLost();
      throw new LockUncertainException(resource(), remaining());
    }
  }

  /**
   * Does the same as {@link #check}, but waits while the lock is uncertain, which is for {@link
   * #remaining} at most unless a renewal is answered.
   *
   * @throws LockLostException when the lock is lost or released
   * @throws InterruptedException when the thread is interrupted before or while it waits
   */
  public void awaitCertain() throws InterruptedException {
    Futures.checkInterrupt();
    holding.awaitCertain();
    hasFailedCheck = holding.loss() != null;
    holding.checkNotLost();
  }

  /**
   * Returns a new future that completes when the lock is lost, also when no server answers. It is
   * cancelled when the lock is released first. Completing it doesn't change the lock.
   *
   * <p>Its stages run as listeners of {@link #onLost} do. An asynchronous stage depends on its
   * executor, which may reject it or have no thread left.
   */
  public CompletableFuture<Loss> lost() {
    CompletableFuture<Loss> lost = Futures.signal(holding.lost, core.workers);
    if (!lost.isDone()) {
      onLost(lost::complete);
    }
    return lost;
  }

  /**
   * Calls the listener once when the lock is lost, or soon if it is lost already, but not for a
   * release. The listener may block; what it throws is logged.
   *
   * <p>The call needs no new thread, descriptor or memory. The client keeps a thread ready for each
   * lock or listener, up to 16. A listener waits for others only if these threads are all busy and
   * no further one can be started.
   */
  public void onLost(Consumer<? super Loss> listener) {
    Objects.requireNonNull(listener, "listener");
    core.notices.listen(holding, () -> listener.accept(holding.loss()));
  }

  /**
   * Returns whether renewals no longer extend the lease, because the policy's maximum hold time is
   * near. The lock doesn't become uncertain, and will be lost after {@link #remaining}. But if an
   * operator raises that limit before the next renewal, this becomes false again.
   */
  public boolean isFinal() {
    return holding.isFinal();
  }

  /**
   * Returns a new future that completes with the remaining time when {@link #isFinal} becomes true.
   * It is cancelled when the lock ends first. After a raised limit has made {@link #isFinal} false
   * again, a new call waits for the next time.
   */
  public CompletableFuture<Duration> finalRenewal() {
    return Futures.signal(holding.finalRenewal, core.workers);
  }

  /**
   * Bounds how long the lock lasts from now on, also if this process ends. A later call replaces
   * the bounds, and {@link #release} still ends the lock at once. This is for scheduled jobs.
   *
   * <p>It waits for a server, for 10 s at most, when the lease has to be extended.
   *
   * <p>Acquire such a lock {@link LockRequest#withoutSession}. A lock in a session is released at
   * {@code atMost} too, but if this process ends first, it lasts as long as the session. So there
   * {@code atLeast} must be within the TTL, and zero under a guardian.
   *
   * @param atLeast the lease lasts this long without this process, as far as the policy's longest
   *     TTL and its maximum hold time allow
   * @param atMost after this time the client releases the lock, which is lost with {@link
   *     Loss#HOLD_LIMIT}. Later renewals extend the lease past that time by at most the policy's
   *     shortest TTL, or 1 % of the TTL and 70 ms, but a server never shortens an existing lease. A
   *     lock with a lock-delay is left to expire instead, so that its work has that time to stop
   * @throws LockLostException when the lock is lost or released
   * @throws KunciException when the times are invalid, or no server confirmed the extension
   */
  public void keepBetween(Duration atLeast, Duration atMost) {
    long least = Nanos.of("atLeast", atLeast);
    long most = Nanos.of("atMost", atMost);
    if (least > most) {
      throw Errors.invalid(
          "atLeast is " + Nanos.text(least) + ": expected at most atMost, " + Nanos.text(most));
    }
    holding.checkNotLost();
    Futures.join(
        core.<Void>submitEvenIfClosed(done -> cell.keeper.bound(holding, least, most, done)));
  }

  /**
   * Releases the lock and waits until a server has confirmed it, for 5 s at most. An interrupt
   * doesn't end this wait. A second call has the outcome of the first.
   *
   * @throws LockLostException at once, when the lock was lost before
   * @throws KunciException when no server confirmed the release; then the lease expires, or in a
   *     session the client goes on releasing it in the background
   */
  public void release() {
    Futures.join(giveBack());
  }

  /**
   * Does the same as {@link #release} without blocking. Cancelling the future doesn't stop the
   * release.
   */
  public CompletableFuture<Void> releaseAsync() {
    return Futures.relay(giveBack().copy(), core.workers, unwanted -> {});
  }

  /**
   * Does the same as {@link #release}, but the lease still blocks conflicting requests until this
   * long after it was granted. For {@link LockRequest#runOnce(LockedTask)}, the job is done until
   * then. If that time has passed, this is a plain release.
   *
   * @throws KunciException also when the time is beyond the policy (35 days on a new cluster); then
   *     the kind is {@link ErrorKind#INVALID}, and a plain release has followed
   */
  public void releaseAndStayClosed(Duration afterGrant) {
    Futures.join(giveBack(afterGrant));
  }

  /**
   * Does the same as {@link #releaseAndStayClosed}, with a future like that of {@link
   * #releaseAsync}.
   */
  public CompletableFuture<Void> releaseAndStayClosedAsync(Duration afterGrant) {
    return Futures.relay(giveBack(afterGrant).copy(), core.workers, unwanted -> {});
  }

  /**
   * Transfers the lock to another holder, ahead of all waiters, as a new lease with a larger {@link
   * #grantToken}. The policy's maximum hold time still counts from the first grant.
   *
   * <p>The lock is lost with {@link Loss#TRANSFERRED} before the request is sent, so end the work
   * under it first. {@link #close} then does nothing, and a body of {@link LockRequest#call} that
   * transfers its own lock isn't interrupted. The request is repeated for 5 s, as a release is.
   *
   * @return what the next holder passes to {@link Client#adopt}
   * @throws LockLostException when the lock was lost or released before
   * @throws KunciException when the transfer failed. After a refusal the old lease is released. If
   *     no server decided ({@link Certainty#UNKNOWN}), the old or the new lease expires; an old one
   *     in a session is released in the background. The lock stays held only if the client finds
   *     the next holder invalid before sending anything
   */
  public Transferred transfer(NextHolder to) {
    return Futures.join(passOn(to));
  }

  /**
   * Does the same as {@link #transfer} without blocking. Cancelling the future doesn't stop the
   * transfer, whose lease then expires.
   */
  public CompletableFuture<Transferred> transferAsync(NextHolder to) {
    return Futures.relay(passOn(to).copy(), core.workers, unwanted -> {});
  }

  /**
   * Releases the lock unless it was released or transferred. A release that no server confirms is
   * only logged, because the work under the lock was protected.
   *
   * @throws LockLostException when the lock was lost before, so that the work may have overlapped
   *     with another holder's
   */
  @Override
  public void close() {
    if (!isGivenBack.get()) {
      throwIfLost(giveBack());
    }
  }

  @Override
  public String toString() {
    return "HeldLock[resource=" + resource() + ", token=" + token() + ", state=" + state() + "]";
  }

  /**
   * Ends a lock that no caller received. If a repeated request may hold the lease, this only stops
   * renewing it.
   */
  void discard() {
    if (holding.mayBeRepeated) {
      stopRenewing();
    } else {
      giveBack();
    }
  }

  /**
   * Releases the lock of a run that has succeeded. After a loss the job isn't done, because it may
   * have stopped early.
   */
  void releaseAsDone() {
    if (!isGivenBack.get()) {
      Futures.join(giveBack(Closing.DONE, Closing.NONE));
    } else if (!holding.isPassedOn && Closing.NONE.equals(givenBackWith)) {
      throw Errors.unrecorded(
          resource(), "the job has released its own lock; leave the release to runOnce");
    }
  }

  /** Ends the lock, and leaves its lease for another call. */
  void stopRenewing() {
    holding.giveUp();
    core.loop.offer(() -> cell.keeper.forget(holding));
  }

  /** See {@link kunci.client.internal.AdapterAccess#holdUntilDone}. */
  <T> T holdUntilDone(T result) {
    try {
      unfinished.updateAndGet(earlier -> WorkEnd.of(this, result, earlier));
    } catch (RuntimeException | Error cannotWait) {
      letExpire();
      throw cannotWait;
    }
    return Unfinished.evaluate(this, result);
  }

  /** See {@link kunci.client.internal.AdapterAccess#noteFailure}. */
  void noteFailure(Exception thrown) {
    holdUntilDone(CompletableFuture.failedFuture(thrown));
  }

  boolean mayHaveWork() {
    WorkEnd work = unfinished.get();
    return work != null && !work.hasEnded();
  }

  /** Tells work that may still run to stop, and sends no release. */
  private void letExpire() {
    if (isGivenBack.compareAndSet(false, true)) {
      holding.lose(Loss.RELEASED);
      core.loop.offer(() -> cell.keeper.letExpire(holding));
      released.complete(null);
      core.workers.warn(
          "the lock on "
              + resource()
              + " is left to expire: its work may go on, as after a cancellation or a timeout");
    }
  }

  private CompletableFuture<Transferred> passOn(NextHolder to) {
    Request.Transfer request;
    try {
      request = to.request(holding);
    } catch (KunciException invalid) {
      return CompletableFuture.failedFuture(invalid);
    }
    transferredBy = Thread.currentThread();
    Loss before = holding.passOn();
    // This settles later releases. It sends one only for a lock that was lost by the client's
    // clock.
    giveBackNow(Closing.NONE, Closing.NONE);
    return before != null
        ? CompletableFuture.failedFuture(new LockLostException(resource(), before))
        : core.submitEvenIfClosed(result -> Transfers.transfer(cell, holding, request, result));
  }

  private CompletableFuture<Void> giveBack() {
    Closing closing = jobFailure == null ? Closing.NONE : Closing.failedBy(jobFailure);
    return giveBack(closing, closing);
  }

  private CompletableFuture<Void> giveBack(Duration closed) {
    Closing closing = Closing.until(closed.isNegative() ? 0 : Nanos.of("afterGrant", closed));
    return giveBack(closing, closing);
  }

  /** Starts the release now, or at the end of this thread's transaction and of unfinished work. */
  private CompletableFuture<Void> giveBack(Closing ifHeld, Closing ifLost) {
    return transactions != null && !isGivenBack.get() && transactions.defers(ifHeld, ifLost)
        ? deferredRelease(holding.loss())
        : giveBackAfterWork(ifHeld, ifLost);
  }

  CompletableFuture<Void> giveBackAfterWork(Closing ifHeld, Closing ifLost) {
    WorkEnd work = unfinished.getAndSet(null);
    if (work == null || isGivenBack.get()) {
      return giveBackNow(ifHeld, ifLost);
    }
    Loss loss = holding.loss();
    work.then(
        hasEnded -> {
          if (hasEnded) {
            giveBackNow(ifHeld, ifLost);
          } else {
            letExpire();
          }
        });
    return deferredRelease(loss);
  }

  /** What the caller hears of a release that takes effect later. The loss may be null. */
  private CompletableFuture<Void> deferredRelease(Loss loss) {
    // The work itself may have just released or transferred the lock.
    return loss == null || loss == Loss.RELEASED || holding.isPassedOn
        ? CompletableFuture.completedFuture(null)
        : CompletableFuture.failedFuture(new LockLostException(resource(), loss));
  }

  /** Starts the release once, from any thread. */
  private CompletableFuture<Void> giveBackNow(Closing ifHeld, Closing ifLost) {
    if (isGivenBack.compareAndSet(false, true)) {
      givenBackWith = ifHeld;
      Loss before = holding.giveUp();
      if (before != null) {
        released.completeExceptionally(new LockLostException(resource(), before));
      }
      // After the client's own deadline the server may still count the lease, and after a forced
      // end it waits for the holder. A release spares others the wait.
      if (before == null || before.awaitsRelease()) {
        Closing closing = before == null ? ifHeld : ifLost;
        Futures.forward(
            core.submitEvenIfClosed(done -> cell.keeper.release(holding, closing, done)), released);
      }
    }
    return released;
  }

  /** Waits for a release, and reports only a loss. */
  private static void throwIfLost(CompletableFuture<Void> release) {
    try {
      Futures.join(release);
    } catch (LockLostException e) {
      throw e;
    } catch (KunciException unconfirmed) {
      // The keeper has logged it, and the lease expires.
    }
  }
}
