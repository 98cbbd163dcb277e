package kunci.client;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/**
 * A request for a lock on one resource or several. It is immutable: each option returns a new one,
 * and each can be acquired many times.
 *
 * <p>After an error, an interrupt or a cancellation, the client cancels the request on the server,
 * and releases the lock if it was already granted, unless the caller chose the {@link #requestId}.
 *
 * <p>Locks aren't reentrant: a second request for the same resource waits like any other. But a
 * lock that was released in a transaction of Spring is kept until that ends, and the transaction's
 * thread gets it again at once, with its first options.
 */
public final class LockRequest {
  private final Core core;
  private final List<String> resources;
  private final Choices choices;
  private final boolean failsIfBusy;

  LockRequest(Core core, List<String> resources, Choices choices) {
    this(core, resources, choices, /* failsIfBusy= */ false);
  }

  private LockRequest(Core core, List<String> resources, Choices choices, boolean failsIfBusy) {
    this.core = core;
    this.resources = resources;
    this.choices = choices;
    this.failsIfBusy = failsIfBusy;
  }

  /**
   * Sets how long the lease lasts without a renewal, which is the longest time that others wait for
   * a holder that died. The default is 30 s; the default policy allows 1 s to 1 h.
   */
  public LockRequest ttl(Duration ttl) {
    return with(choices.withTtl(Objects.requireNonNull(ttl, "ttl")));
  }

  /** Limits the wait to 1 ms or more. By default there is no limit. */
  public LockRequest waitUpTo(Duration wait) {
    return with(choices.withWait(Objects.requireNonNull(wait, "wait")));
  }

  /**
   * Sets the name under which others see the lock: 1 to 128 bytes. The default is the client's
   * owner.
   */
  public LockRequest owner(String owner) {
    return with(choices.withOwner(Objects.requireNonNull(owner, "owner")));
  }

  /**
   * Sets how long the lease still blocks others after it expires or an operator ends it. The
   * default is zero; a new cluster's policy allows up to 10 minutes.
   */
  public LockRequest lockDelay(Duration delay) {
    return with(choices.withLockDelay(Objects.requireNonNull(delay, "delay")));
  }

  /**
   * Attaches text of up to 1,024 bytes of UTF-8, which others read with {@link Client#inspect} and
   * {@link Client#list}.
   */
  public LockRequest metadata(String text) {
    return with(choices.withMetadata(Objects.requireNonNull(text, "text")));
  }

  /** Sets how often the lease is renewed: 10 ms to half of the TTL. The default is a third. */
  public LockRequest renewEvery(Duration interval) {
    return with(choices.withRenewEvery(Objects.requireNonNull(interval, "interval")));
  }

  /**
   * Asks for a lock that other shared holders may have at the same time, as readers do. It replaces
   * {@link #permits}. The queue stays in order: a reader behind a waiting writer waits.
   *
   * <p>There is no upgrade: a shared holder that asks for the exclusive lock waits for itself.
   */
  public LockRequest shared() {
    return with(choices.withClaim(Claim.SHARED));
  }

  /**
   * Asks for some of a resource's permits. It replaces {@link #shared}. While anybody holds or
   * waits with another total, or as a shared holder, the request is refused with the code {@code
   * other_mode}.
   *
   * <p>Permits limit load, but don't protect data: fencing can't stop a paused holder whose permits
   * were granted to another client.
   *
   * @param count 1 to the total
   * @param total how many permits the resource has: 1,000,000 at most
   */
  public LockRequest permits(int count, int total) {
    return with(choices.withClaim(new Claim.Permits(count, total)));
  }

  /**
   * Sets the request id, 1 to 128 bytes, so that another process with the same owner can repeat
   * this request and get the same grant. Generate it at random, use it for one acquire, and keep it
   * as secret as a lease id. With it, a wait ends with {@link ErrorKind#CANCELLED} if the cluster
   * has dropped the request while this client was cut off.
   *
   * <p>When such an acquire is given up or fails, the client cancels its wait but releases no
   * grant, because a repeated request may hold it already. Otherwise that lease expires.
   */
  public LockRequest requestId(String requestId) {
    return with(choices.withRequestId(Objects.requireNonNull(requestId, "requestId")));
  }

  /**
   * Gives the lock a lease of its own, also when the client uses {@linkplain
   * Client.Builder#sessions sessions}. No guardian ends such a lease, and {@link
   * HeldLock#keepBetween} can extend it beyond its TTL.
   */
  public LockRequest withoutSession() {
    return with(choices.withoutSession());
  }

  /**
   * Lets {@link #runOnce} skip only a job that is done. If the lock isn't free for another reason,
   * such as a holder that may have died, it throws an error that {@linkplain KunciException#isBusy
   * is busy}.
   */
  public LockRequest failIfBusy() {
    return new LockRequest(core, resources, choices, /* failsIfBusy= */ true);
  }

  /**
   * Waits for the lock. A request that may be in the queue keeps its place through every outage,
   * until its wait is over.
   *
   * @throws KunciException when the wait is over, the request reaches no queue, or an option is
   *     invalid
   * @throws InterruptedException when the thread is interrupted before or while it waits
   */
  public HeldLock acquire() throws InterruptedException {
    Futures.checkInterrupt();
    return Futures.await(start(), HeldLock::discard);
  }

  /**
   * Waits for the lock without blocking. The future fails as {@link #acquire} does.
   *
   * <p>Completing <em>this</em> future, by {@code cancel}, {@code orTimeout} or otherwise, ends the
   * request. Cancelling a stage derived from it doesn't, nor does a {@code get} that runs out of
   * time. When {@code cancel} returns false, the future may have a lock for you to release.
   */
  public CompletableFuture<HeldLock> acquireAsync() {
    return Futures.relay(start(), core.workers, HeldLock::discard);
  }

  /**
   * Takes the lock if it is free and nobody waits for it. It waits only for a server's answer, and
   * an interrupt doesn't end that.
   *
   * @return the lock, or nothing when the request would have to wait: for a holder, an earlier
   *     waiter, a lock-delay, or an operator's {@code kunci close}
   * @throws KunciException when no server is available, or an option is invalid
   */
  public Optional<HeldLock> tryAcquire() {
    return Futures.join(startTry());
  }

  /** Does the same as {@link #tryAcquire}, with a future like that of {@link #acquireAsync}. */
  public CompletableFuture<Optional<HeldLock>> tryAcquireAsync() {
    return Futures.relay(startTry(), core.workers, lock -> lock.ifPresent(HeldLock::discard));
  }

  /**
   * Waits for the lock, runs the body on this thread, and releases the lock. <b>The thread is
   * interrupted when the lock is lost</b> meanwhile; that interrupt doesn't outlast this call. Work
   * that must not be interrupted uses {@link #acquire} with try-with-resources.
   *
   * <p>A thread has one interrupt status, so an interrupt from elsewhere at the moment of a loss
   * can be taken for that loss.
   *
   * <p>When the body returns an unfinished {@code Future} or {@code CompletionStage}, this call
   * returns it at once, and the lock is held until it completes. That work has to call {@link
   * HeldLock#check} itself. A cancellation or a {@code TimeoutException} doesn't prove that the
   * work has ended, so then the lock counts as lost, and its lease is left to expire with its
   * lock-delay. That also applies to the causes of a failure, and to what the body throws. A
   * future's result doesn't show a loss.
   *
   * <p>A returned stream of up to a million elements is evaluated under the lock. A longer one is
   * {@link ErrorKind#INVALID}. The lock doesn't cover a reactive type such as {@code Mono}.
   *
   * @return what the body returned, also when no server confirmed the release
   * @throws E the body's own error, with a loss among its suppressed exceptions
   * @throws LockLostException when the lock was lost before the body ended
   * @throws KunciException when the lock wasn't acquired; then the body didn't run
   * @throws InterruptedException when somebody else interrupted the wait or the body
   */
  public <T, E extends Exception> T call(LockedFunction<T, E> body) throws E, InterruptedException {
    Objects.requireNonNull(body, "body");
    return new Scope(acquire()).call(body);
  }

  /**
   * Does the same as {@link #call} for a body without a result. It can't see a future that the body
   * drops, so use {@link #call} for asynchronous work.
   */
  public <E extends Exception> void run(LockedTask<E> body) throws E, InterruptedException {
    Objects.requireNonNull(body, "body");
    new Scope(acquire()).run(body);
  }

  /**
   * Runs a job as {@link #run} does if the lock is free, and skips it otherwise. Of the processes
   * that start a job at about the same time, one runs it. If the resource is closed for a known
   * time, the skip is logged with the end of that time. The job must wait for all work that it
   * starts.
   *
   * @param atLeast after a success, the resource stays closed until this long after the grant, so
   *     that a late process skips too. After a failure other than a timeout or a cancellation, it
   *     is free at once. Choose at most half of the job's period, because this time stands still
   *     while the cluster has no leader. With a fixed rate or delay, choose the whole period, and
   *     call several times in each
   * @return whether the job ran
   * @throws E the job's own error
   * @throws LockLostException when the lock was lost before the job ended
   * @throws KunciException when no server is available, which is never a skip; before the job when
   *     the lock is shared or has permits, or {@code atLeast} is beyond the policy (35 days on a
   *     new cluster); and as {@link #failIfBusy} says
   * @throws InterruptedException when somebody else interrupted the thread
   */
  public <E extends Exception> boolean runOnce(Duration atLeast, LockedTask<E> job)
      throws E, InterruptedException {
    Objects.requireNonNull(job, "job");
    if (!choices.claim().equals(Claim.EXCLUSIVE)) {
      throw Errors.invalid(
          "a job that runs once needs an exclusive lock, or several processes would run it: leave"
              + " out shared and permits");
    }
    Futures.checkInterrupt();
    Futures.await(startCheck("atLeast", atLeast), none -> {});
    Optional<HeldLock> taken = acquireOrSkip();
    if (taken.isEmpty()) {
      return false;
    }
    new Scope(taken.get())
        .<E>run(
            lock -> {
              job.run(lock);
              lock.closeAndStayClosed(atLeast);
            });
    return true;
  }

  /**
   * Asks whether the policy allows {@link HeldLock#releaseAndStayClosed} with this time, as {@link
   * #runOnce} does before each job. It changes nothing, and waits as {@link Client#status} does.
   *
   * @param setting the name of the time in the error's message
   * @throws KunciException {@link ErrorKind#INVALID} with the code {@code out_of_policy} when the
   *     time is too long; or when no server answers
   */
  public void checkAtLeast(String setting, Duration atLeast) {
    Futures.join(startCheck(setting, atLeast));
  }

  Optional<HeldLock> acquireOrSkip() {
    try {
      return Optional.of(Futures.join(start(() -> Wait.TRY)));
    } catch (KunciException e) {
      if (!Errors.isTaken(e) || (failsIfBusy && e.isBusy())) {
        throw e;
      }
      if (e.retry() == Retry.AFTER) {
        Instant until = Instant.now().plus(e.retryAfter()).truncatedTo(ChronoUnit.SECONDS);
        // This thread logs, because a program may exit right after a skip.
        Workers.logger()
            .log(
                Level.INFO,
                "the job is skipped: "
                    + String.join(", ", resources)
                    + " stays closed until about "
                    + until);
      }
      return Optional.empty();
    }
  }

  private CompletableFuture<Void> startCheck(String setting, Duration atLeast) {
    long time = Nanos.of(setting, atLeast);
    if (time < Nanos.MILLI) {
      return CompletableFuture.completedFuture(null);
    }
    String resource = choices.check(resources, core.owner).resource();
    return core.submit(result -> AtLeastCheck.ask(core, resource, setting, time, result));
  }

  private LockRequest with(Choices changed) {
    return new LockRequest(core, resources, changed, failsIfBusy);
  }

  CompletableFuture<HeldLock> start() {
    return start(choices::checkWait);
  }

  boolean isKeptForTransaction() {
    return TransactionEnd.isKept(core, resources);
  }

  private CompletableFuture<HeldLock> start(Supplier<Wait> wait) {
    try {
      return TransactionEnd.takeAgain(core, resources, choices.claim(), wait)
          .map(CompletableFuture::completedFuture)
          .orElseGet(() -> askServer(wait));
    } catch (KunciException e) {
      return CompletableFuture.failedFuture(e);
    }
  }

  private CompletableFuture<HeldLock> askServer(Supplier<Wait> wait) {
    return core.hooks.around(
        resources,
        HeldLock::discard,
        () ->
            core.submitAcquire(
                resources,
                result ->
                    new Acquisition(core, choices.check(resources, core.owner), wait.get(), result)
                        .begin()));
  }

  private CompletableFuture<Optional<HeldLock>> startTry() {
    return Futures.unlessTaken(start(() -> Wait.TRY), HeldLock::discard);
  }
}
