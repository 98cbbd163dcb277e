package kunci.client;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/**
 * A request for several locks, all or none.
 *
 * <p>They are acquired one after another in the order of their names' bytes, as in every kunci
 * library, so two clients never wait for each other. {@link #waitUpTo} limits all waits together.
 * When one lock fails or is lost meanwhile, the others are released, the last first.
 */
public final class LocksRequest extends LockOptions<LocksRequest> {
  private final Core core;
  private final List<String> resources;

  LocksRequest(Core core, List<String> resources, Choices choices) {
    super(choices);
    this.core = core;
    this.resources = resources;
  }

  /**
   * Waits for all locks.
   *
   * @throws KunciException the error of the first lock that wasn't acquired, or was lost
   * @throws InterruptedException when the thread is interrupted before or while it waits
   */
  public HeldLocks acquire() throws InterruptedException {
    Futures.checkInterrupt();
    return Futures.await(start(choices::checkWait), HeldLocks::giveBack);
  }

  /** Waits for all locks, with a future like that of {@link LockRequest#acquireAsync}. */
  public CompletableFuture<HeldLocks> acquireAsync() {
    return Futures.relay(start(choices::checkWait), core.workers, HeldLocks::giveBack);
  }

  /** Takes all locks if each is free; see {@link LockRequest#tryAcquire}. */
  public Optional<HeldLocks> tryAcquire() {
    return Futures.join(Futures.unlessTaken(start(() -> Wait.TRY), HeldLocks::giveBack));
  }

  @Override
  LocksRequest with(Choices changed) {
    return new LocksRequest(core, resources, changed);
  }

  private CompletableFuture<HeldLocks> start(Supplier<Wait> wait) {
    List<String> names = resources.stream().distinct().sorted(Names.BY_BYTES).toList();
    return core.submit(
        result -> {
          var wanted = names.stream().map(name -> choices.check(name, core.owner)).toList();
          new OrderedAcquisition(core, wanted, wait.get(), result).begin();
        });
  }
}
