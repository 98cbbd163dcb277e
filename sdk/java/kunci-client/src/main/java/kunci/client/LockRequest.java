package kunci.client;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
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
  private final JobChoices job;

  LockRequest(Core core, List<String> resources, Choices choices) {
    this(core, resources, choices, JobChoices.NONE);
  }

  private LockRequest(Core core, List<String> resources, Choices choices, JobChoices job) {
    this.core = core;
    this.resources = resources;
    this.choices = choices;
    this.job = job;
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
   * Asks for any few of the resources, which are a pool of up to 256 then. {@link
   * HeldLock#resources} says which it has got. Requests are served in order of arrival, and a
   * closed member is passed over. The names must fit into a request of 64 KiB.
   *
   * @param count 1 to the number of resources
   * @throws KunciException {@link ErrorKind#INVALID} after {@link #shared} or {@link #permits}
   */
  public LockRequest any(int count) {
    if (choices.claim() instanceof Claim.Shared || choices.claim() instanceof Claim.Permits) {
      throw Errors.invalid("each member of a pool has one holder: leave out shared and permits");
    }
    return with(choices.withClaim(new Claim.Any(count)));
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
   * Makes this a job that is to succeed once for each time of a calendar, for {@link
   * #runOnce(LockedTask)}. The other ways to acquire refuse such a request. It starts nothing by
   * itself: a call stands for the latest time that has come, or for one that is about to come.
   * {@link HeldLock#scheduledAt} tells a run which time that is.
   *
   * @param expression the five fields of a crontab, such as {@code 0 5 * * *}, or six with seconds
   *     in front, as in Spring. If both day fields are restricted, a day must match either, as in
   *     cron. Spring requires both, which is written with a plus: {@code 0 0 5 1-7 * +MON}
   */
  public LockRequest cron(String expression) {
    return with(job.withCron(Objects.requireNonNull(expression, "expression")));
  }

  /**
   * Sets the time zone of {@link #cron} by its IANA name, such as {@code Europe/Berlin}. The
   * default is {@link ZoneId#systemDefault}.
   */
  public LockRequest tz(String zone) {
    return with(job.withTz(Objects.requireNonNull(zone, "zone")));
  }

  /**
   * Does the same as {@link #tz(String)}.
   *
   * @throws KunciException {@link ErrorKind#INVALID} for a fixed offset without an IANA name, such
   *     as {@code GMT+02:00}
   */
  public LockRequest tz(ZoneId zone) {
    return tz(JobSchedule.Calendar.nameOf(Objects.requireNonNull(zone, "zone")));
  }

  /**
   * Makes this a job that is to succeed once in each period, for {@link #runOnce(LockedTask)}. The
   * other ways to acquire refuse such a request. It is for interval timers: if the starts follow a
   * calendar, use {@link #cron}.
   *
   * @param period the time between two scheduled runs: 1 s to the policy's {@code closeMsMax} (35
   *     days on a new cluster)
   */
  public LockRequest every(Duration period) {
    return with(job.withEvery(Objects.requireNonNull(period, "period")));
  }

  /**
   * Sets how many runs a job may have for each scheduled time or period: 1 to 1,000. The default is
   * 3. Choose 1 for work that must not be repeated even after a crash.
   */
  public LockRequest attempts(int count) {
    return with(job.withAttempts(count));
  }

  /**
   * Sets the pause between a failed run of a job and the next attempt, which may be zero. By
   * default it is 10 s after the first failure and a minute after each further one, or a tenth of
   * the time between two scheduled runs if that is shorter.
   */
  public LockRequest retryAfter(Duration pause) {
    return with(job.withRetryAfter(Objects.requireNonNull(pause, "pause")));
  }

  /**
   * Lets {@link #runOnce(LockedTask)} run the job even if it is done or has used its attempts. The
   * call waits for a current run, and leaves the job's schedule alone.
   */
  public LockRequest again() {
    return with(job.again());
  }

  /**
   * Keeps {@link #runOnce(LockedTask)} from standing by. If the job isn't done and its lock isn't
   * free, the call at once throws an error that {@linkplain KunciException#isBusy is busy}.
   */
  public LockRequest failIfBusy() {
    return with(job.failIfBusy());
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
   * Runs a job as {@link #run} does, unless it is done for this time of {@link #cron} or this
   * period of {@link #every}. While another process runs the job, this call stands by: it skips the
   * job when that run succeeds, and takes over {@linkplain #retryAfter after a pause} when it fails
   * or dies. It gives up when the next run is due, or {@link #waitUpTo} is over.
   *
   * <p>The job succeeds by returning, so it must wait for all work that it starts, and must not
   * call {@code System.exit}. The client repeats the report of a success until a server answers or
   * the lease's deadline has passed. An interrupt doesn't end that. In a transaction of Spring, the
   * job is done only if that commits, and a report that fails is logged.
   *
   * @return true if this call ran the job, and false if the job was done
   * @throws E the job's own error. The job's record gets its class, but not its message
   * @throws LockLostException when the lock was lost before the job ended
   * @throws KunciException that {@linkplain KunciException#isBusy is busy} when the wait is over,
   *     an operator has closed the resource, the attempts are used up, or as {@link #failIfBusy}
   *     says; {@link ErrorKind#UNRECORDED} when the job has succeeded but may run again; {@link
   *     ErrorKind#OTHER_SCHEDULE} when it has just succeeded by another schedule; {@link
   *     ErrorKind#INVALID} without exactly one schedule, with a bad expression or zone, a time
   *     beyond the policy, a shared lock or permits; and when no server is available
   * @throws InterruptedException when somebody else interrupted the wait or the job
   */
  public <E extends Exception> boolean runOnce(LockedTask<E> job) throws E, InterruptedException {
    return runJob(/* atLeast= */ null, job);
  }

  /**
   * Does the same as {@link #runOnce(LockedTask)} for a job without a calendar or period. A standby
   * gives up after twice {@code atLeast} or an hour, whichever is longer.
   *
   * @param atLeast after a success, the job stays done until this long after that run began: 1 ms
   *     to the policy's {@code closeMsMax} (35 days on a new cluster)
   */
  public <E extends Exception> boolean runOnce(Duration atLeast, LockedTask<E> job)
      throws E, InterruptedException {
    return runJob(Objects.requireNonNull(atLeast, "atLeast"), job);
  }

  /**
   * Asks whether the policy allows {@link HeldLock#releaseAndStayClosed} with this time. It changes
   * nothing, and waits as {@link Client#status} does.
   *
   * @param setting the name of the time in the error's message
   * @throws KunciException {@link ErrorKind#INVALID} with the code {@code out_of_policy} when the
   *     time is too long; or when no server answers
   */
  public void checkAtLeast(String setting, Duration atLeast) {
    long time = Nanos.of(setting, atLeast);
    if (time >= Nanos.MILLI) {
      String resource = firstResource();
      Futures.join(
          core.<Void>submit(result -> AtLeastCheck.ask(core, resource, setting, time, result)));
    }
  }

  private <E extends Exception> boolean runJob(Duration atLeast, LockedTask<E> body)
      throws E, InterruptedException {
    Objects.requireNonNull(body, "job");
    Claim.Start start = job.check(atLeast, choices.claim());
    Optional<HeldLock> run = with(choices.withClaim(start)).awaitRun(start);
    if (run.isPresent()) {
      new Scope(run.get())
          .<E>run(
              lock -> {
                ExitWarning.watch(lock);
                try {
                  body.run(lock);
                } catch (Exception | Error e) {
                  lock.jobFailure = e.getClass();
                  throw e;
                }
                lock.releaseAsDone();
              });
    }
    return run.isPresent();
  }

  /** Sends the start of a job, and returns nothing if the job is done. */
  private Optional<HeldLock> awaitRun(Claim.Start start) throws InterruptedException {
    Futures.checkInterrupt();
    String name = firstResource();
    if (TransactionEnd.isDone(core, name, start)) {
      return Optional.empty();
    }
    try {
      Supplier<Wait> wait = job.failsIfBusy() ? () -> Wait.TRY : choices::checkWait;
      return Optional.of(Futures.await(start(wait), HeldLock::discard));
    } catch (KunciException e) {
      if (!Errors.isDone(e)) {
        throw e.kind() == ErrorKind.TIMED_OUT ? Errors.standbyTimedOut(name, e.certainty()) : e;
      }
      logSkip("is done", e);
      return Optional.empty();
    }
  }

  /** See {@link kunci.client.internal.AdapterAccess#acquireOrSkip}. */
  Optional<HeldLock> acquireOrSkip() {
    try {
      return Optional.of(Futures.join(start(() -> Wait.TRY)));
    } catch (KunciException e) {
      if (!Errors.isTaken(e)) {
        throw e;
      }
      logSkip("stays closed", e);
      return Optional.empty();
    }
  }

  /** This thread logs, because a program may exit right after a skip. */
  private void logSkip(String state, KunciException refusal) {
    if (refusal.retry() == Retry.AFTER) {
      Instant until = Instant.now().plus(refusal.retryAfter()).truncatedTo(ChronoUnit.SECONDS);
      Workers.logger()
          .log(
              Level.INFO,
              "the job is skipped: %s %s until about %s".formatted(firstResource(), state, until));
    }
  }

  private String firstResource() {
    return Names.resources(resources, Names.POOL_MAX).get(0);
  }

  private LockRequest with(Choices changed) {
    return new LockRequest(core, resources, changed, job);
  }

  private LockRequest with(JobChoices changed) {
    return new LockRequest(core, resources, choices, changed);
  }

  CompletableFuture<HeldLock> start() {
    return start(choices::checkWait);
  }

  boolean isKeptForTransaction() {
    return TransactionEnd.isKept(core, resources);
  }

  private CompletableFuture<HeldLock> start(Supplier<Wait> wait) {
    try {
      if (!(choices.claim() instanceof Claim.Start)) {
        job.checkUnscheduled();
      }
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
