package kunci.client;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import kunci.client.internal.AdapterAccess;

/**
 * Holds the parts of one client, submits work to its {@link Loop}, and closes it.
 *
 * <p>Any thread may submit work and close. Everything else, and all state of each {@link Cell},
 * belongs to the loop's thread and needs no locks. A request goes from {@link Acquisition} or
 * {@link Keeper} through {@link Round} and {@link Link} to a {@link Conversation}.
 */
final class Core {
  static {
    AdapterAccess.install(new ForAdapters());
  }

  final String owner;
  final long retryTimeout;
  final boolean allowsBestEffort;

  /** Null without TLS. */
  final Tls tls;

  final AccessToken accessToken;
  final Clock clock;
  final Workers workers = new Workers("kunci-worker");
  final LossNotices notices = new LossNotices();
  final Loop loop = new Loop();
  final Deadlines deadlines;
  final Cells cells;
  final HookCalls hooks;

  /** The open watches, which a close ends. Any thread may change the set. */
  final Set<Watch> watches = ConcurrentHashMap.newKeySet();

  private final AtomicReference<Http> http = new AtomicReference<>();

  /** The results that a close waits for. */
  private final Set<CompletableFuture<?>> underWay = ConcurrentHashMap.newKeySet();

  /** The results that a close fails. Each stays here until it is cleaned up. */
  private final Set<CompletableFuture<?>> acquires = new HashSet<>();

  private final List<CompletableFuture<Void>> closers = new ArrayList<>();
  private final CompletableFuture<Void> stopped = new CompletableFuture<>();
  private final Runnable stopIfDone = this::stopIfDone;
  private volatile boolean isClosed;

  /** When the last close began, in the loop's time. */
  private long closedAt;

  /** The guard and the hooks may be null. */
  record Settings(
      List<Endpoint> endpoints,
      String owner,
      long retryTimeout,
      boolean allowsBestEffort,
      Tls tls,
      AccessToken accessToken,
      Clock clock,
      boolean usesSessions,
      Secret guard,
      boolean discovers,
      Hooks hooks) {}

  private Core(Settings settings) {
    owner = settings.owner;
    retryTimeout = settings.retryTimeout;
    allowsBestEffort = settings.allowsBestEffort;
    tls = settings.tls;
    accessToken = settings.accessToken;
    clock = settings.clock;
    deadlines = new Deadlines(clock);
    cells = new Cells(this, settings);
    hooks = new HookCalls(this, settings.hooks);
  }

  static Core start(Settings settings) {
    SpareMemory.keep();
    Core core = new Core(settings);
    if (!core.startThreads()) {
      core.workers.retire();
      core.deadlines.loseAll();
      core.loop.discard();
      throw Errors.noThread("for a new client");
    }
    core.stopped.thenRun(core.clock.whenMoved(() -> core.loop.offer(core.cells::wake)));
    return core;
  }

  /** One worker stays, because new connections and the results of futures depend on it. */
  private boolean startThreads() {
    if (!workers.reserve(1)) {
      return false;
    }
    try {
      deadlines.start();
      loop.start(deadlines::loseAll, this::loopEnded);
      return true;
    } catch (OutOfMemoryError noThread) {
      return false;
    }
  }

  /** Starts work that results in a lock, unless the loss of that lock couldn't be reported. */
  CompletableFuture<HeldLock> submitAcquire(
      List<String> resources, Consumer<CompletableFuture<HeldLock>> work) {
    return submitAfterReleases(
        resources,
        result -> {
          notices.reserve(deadlines.count() + acquires.size() + 1);
          work.accept(result);
        });
  }

  /** Starts work on the loop. The work completes the future that it gets, or throws its error. */
  <T> CompletableFuture<T> submit(Consumer<CompletableFuture<T>> work) {
    return submitEvenIfClosed(unlessClosed(work));
  }

  private <T> Consumer<T> unlessClosed(Consumer<T> work) {
    return result -> {
      if (isClosed) {
        throw Errors.closed(Certainty.NOT_APPLIED);
      }
      work.accept(result);
    };
  }

  /** Does the same after the releases that a {@link WorkEnd} owes on these resources. */
  private <T> CompletableFuture<T> submitAfterReleases(
      List<String> resources, Consumer<CompletableFuture<T>> work) {
    CompletableFuture<Void> due = WorkEnd.releasesDue(resources);
    return due.isDone()
        ? submit(work)
        : submit(result -> due.thenRun(() -> offer(result, unlessClosed(work))));
  }

  /** Starts work for a held lock, which outlives the close of its client. */
  <T> CompletableFuture<T> submitEvenIfClosed(Consumer<CompletableFuture<T>> work) {
    return offer(track(new CompletableFuture<>()), work);
  }

  private <T> CompletableFuture<T> offer(
      CompletableFuture<T> result, Consumer<CompletableFuture<T>> work) {
    Runnable task =
        () -> {
          try {
            if (!result.isDone()) {
              work.accept(result);
            }
          } catch (KunciException e) {
            result.completeExceptionally(e);
          }
        };
    if (!loop.offer(task)) {
      result.completeExceptionally(stoppedError(Certainty.NOT_APPLIED));
    }
    return result;
  }

  CompletableFuture<LockInfo> inspect(String resource) {
    return submitAfterReleases(
        List.of(Objects.requireNonNull(resource, "resource")),
        result ->
            Insisting.askOwner(
                new Routing(this, resource),
                new Request.Query(Names.resource(resource)),
                result,
                decided -> {
                  if (decided.answer() instanceof Answer.Queried queried) {
                    result.complete(new LockInfo(resource, queried.status(), queried.metadata()));
                  } else {
                    result.completeExceptionally(Errors.of(decided.answer()));
                  }
                }));
  }

  /** Any thread may call this. A program that only locks never loads {@code java.net.http}. */
  Http http() {
    return http.updateAndGet(known -> known == null ? new Http(tls) : known);
  }

  CompletableFuture<HeldLock> adopt(Transferred lease) {
    Objects.requireNonNull(lease, "lease");
    return hooks.around(
        lease.resources(),
        HeldLock::stopRenewing,
        () -> submitAcquire(List.of(), result -> Transfers.adopt(this, lease, result)));
  }

  /** Keeps the loop running until the result is there, and fails the result if the loop fails. */
  <T> CompletableFuture<T> track(CompletableFuture<T> result) {
    underWay.add(result);
    result.whenComplete(
        (value, error) -> {
          underWay.remove(result);
          stopWhenDone();
        });
    return result;
  }

  /** Lets a close fail an acquire, and runs {@code cleanUp} on the loop after any failure. */
  void trackAcquire(CompletableFuture<?> result, Runnable cleanUp) {
    acquires.add(result);
    result.whenComplete(
        (value, error) ->
            loop.runOrOffer(
                () -> {
                  if (error != null) {
                    cleanUp.run();
                  }
                  acquires.remove(result);
                  stopWhenDone();
                }));
  }

  /** Runs blocking work on a worker, and passes its value or its error on, on the loop. */
  <T> void offload(Callable<T> work, Consumer<T> onValue, Consumer<Exception> onError) {
    workers.execute(
        () -> {
          try {
            T value = work.call();
            loop.offer(() -> onValue.accept(value));
          } catch (Exception e) {
            loop.offer(() -> onError.accept(e));
          }
        });
  }

  void close() {
    // This starts the due releases, so that the close waits for them.
    WorkEnd.releasesDue(/* resources= */ null);
    var settled = new CompletableFuture<Void>();
    loop.offer(
        () -> {
          isClosed = true;
          closedAt = Loop.now();
          closers.add(settled);
          List.copyOf(acquires)
              .forEach(acquire -> acquire.completeExceptionally(Errors.closed(Certainty.UNKNOWN)));
          stopWhenDone();
        });
    CompletableFuture.anyOf(settled, stopped).join();
    watches.forEach(Watch::close);
    // Before JDK 21, an HTTP client's thread and connections end only when it is garbage.
    http.set(null);
  }

  /** Notes that some work or a lock has ended, which may have been the last of a closed client. */
  void stopWhenDone() {
    if (isClosed) {
      loop.offer(stopIfDone);
    }
  }

  private boolean isBusy() {
    return !underWay.isEmpty() || !acquires.isEmpty();
  }

  private void stopIfDone() {
    if (isBusy()) {
      return;
    }
    // The ends of sessions get only the time that the releases of a close have left.
    long left = closers.isEmpty() ? Nanos.FOREVER : closedAt + Insisting.BUDGET - Loop.now();
    cells.all().forEach(cell -> cell.sessions.endUnused(Nanos.clamp(left, 0, Session.END_WITHIN)));
    if (isBusy()) {
      return;
    }
    if (cells.all().stream().allMatch(cell -> cell.keeper.isEmpty())) {
      loop.stop();
    } else {
      closers.forEach(closer -> closer.complete(null));
      closers.clear();
    }
  }

  private KunciException stoppedError(Certainty certainty) {
    return isClosed ? Errors.closed(certainty) : Errors.loopFailed(certainty);
  }

  private void loopEnded() {
    try {
      cells.all().forEach(cell -> cell.keeper.giveUp());
    } finally {
      underWay.forEach(result -> result.completeExceptionally(stoppedError(Certainty.UNKNOWN)));
      workers.retire();
      notices.retire();
      stopped.complete(null);
    }
  }
}
