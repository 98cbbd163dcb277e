package kunci.client;

import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/**
 * A request for one lock. No error, interrupt or cancellation leaves a lock behind: the client
 * cancels the request on the server, and releases a grant that came first, unless the caller chose
 * the {@link #requestId}.
 *
 * <p>Locks aren't reentrant: a second request for the same resource waits like any other.
 */
public final class LockRequest extends LockOptions<LockRequest> {
  private final Core core;
  private final String resource;

  LockRequest(Core core, String resource, Choices choices) {
    super(choices);
    this.core = core;
    this.resource = resource;
  }

  /**
   * Sets the request id, 1 to 128 bytes, so that another process with the same owner can repeat
   * this request and get the same grant. Draw it at random, use it for one acquire, and keep it as
   * secret as a lease id. With it, a wait without limit ends at the policy's longest wait.
   *
   * <p>When such an acquire is given up or fails, the client cancels its wait but releases no
   * grant, because a repeat may hold that already. The grant is left for a repeat, or expires.
   */
  public LockRequest requestId(String requestId) {
    return with(choices.withRequestId(Objects.requireNonNull(requestId, "requestId")));
  }

  /**
   * Waits for the lock.
   *
   * @throws KunciException when the wait is over, no server can decide, or an option is invalid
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
   * @return the lock, or nothing when the resource is held or closed by a lock-delay
   * @throws KunciException when no server can decide, or an option is invalid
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

  /** Does the same as {@link #call} for a body without a result. */
  public <E extends Exception> void run(LockedTask<E> body) throws E, InterruptedException {
    Objects.requireNonNull(body, "body");
    new Scope(acquire()).run(body);
  }

  @Override
  LockRequest with(Choices changed) {
    return new LockRequest(core, resource, changed);
  }

  CompletableFuture<HeldLock> start() {
    return start(choices::checkWait);
  }

  private CompletableFuture<HeldLock> start(Supplier<Wait> wait) {
    return core.submit(
        result ->
            new Acquisition(core, choices.check(resource, core.owner), wait.get(), result).begin());
  }

  private CompletableFuture<Optional<HeldLock>> startTry() {
    return Futures.unlessTaken(start(() -> Wait.TRY), HeldLock::discard);
  }
}
