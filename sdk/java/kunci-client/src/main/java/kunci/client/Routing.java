package kunci.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * Leads one call to the cell that owns its resource: through redirects, moves and unreachable
 * cells. It runs on the loop.
 */
final class Routing {
  /** From so many redirects in a row, each is followed by a pause. */
  private static final int REDIRECTS_BEFORE_PAUSE = 3;

  private final Core core;
  private final String resource;

  /** Those that were asked without a route. */
  private final List<Cell> unreachable = new ArrayList<>();

  private Cell cell;
  private boolean isRouted;
  private int redirects;

  /** Since the first unreachable cell, or the first pause between redirects. */
  private OptionalLong failingSince;

  Routing(Core core, String resource) {
    this.core = core;
    this.resource = resource;
    beginAnew();
  }

  /** The cell to ask next. */
  Cell cell() {
    return cell;
  }

  void beginAnew() {
    Cell owner = core.cells.routes.find(resource);
    isRouted = owner != null && !owner.isReplaced;
    cell = isRouted ? owner : core.cells.best();
    forgetFailures();
  }

  /** Turns to the cell that a redirect names, and tells whether a pause is due first. */
  boolean follow(Answer.Redirect to) {
    cell = core.cells.learn(resource, to).orElse(cell);
    isRouted = true;
    return ++redirects >= REDIRECTS_BEFORE_PAUSE;
  }

  /** Leaves a cell that can't be reached, and tells whether another can be asked in its place. */
  boolean avoid() {
    if (isRouted) {
      forgetRoute();
      return false;
    }
    unreachable.add(cell);
    Optional<Cell> next =
        core.cells.bestExcept(unreachable).filter(any -> outage() < core.retryTimeout);
    cell = next.orElse(cell);
    return next.isPresent();
  }

  void forgetRoute() {
    core.cells.routes.forget(resource, cell);
  }

  /**
   * Takes a redirect, or the word that the resource is moving, for an acquire that began so long
   * ago. Returns the pause before the next request, unless the time is up.
   */
  OptionalLong pauseAfter(Answer.Refused detour, Wait wait, long elapsed) {
    if (detour.isMoving()) {
      forgetFailures();
      long left = limitFor(detour, wait) - elapsed;
      long pause =
          Nanos.clamp(
              detour.time("retry_ms").orElse(Round.PAUSE),
              Outcome.Passing.AFTER_MIN,
              Retries.PAUSE_MAX);
      return left > 0 ? OptionalLong.of(Math.min(pause, left)) : OptionalLong.empty();
    }
    if (!follow(detour.redirect().orElseThrow())) {
      return OptionalLong.of(0);
    }
    return outage() < core.retryTimeout
        ? OptionalLong.of(Nanos.clamp(outage() / 4, Round.PAUSE, Retries.PAUSE_MAX))
        : OptionalLong.empty();
  }

  /** The error when {@link #pauseAfter} has said that the time is up. */
  KunciException over(Answer.Refused detour, Wait wait) {
    var retries = new Retries(limitFor(detour, wait));
    retries.refused(Outcome.Passing.from(detour));
    return retries.over(Certainty.NOT_APPLIED);
  }

  private long limitFor(Answer.Refused detour, Wait wait) {
    if (!detour.isMoving() || wait instanceof Wait.Try) {
      return core.retryTimeout;
    }
    return wait instanceof Wait.UpTo upTo
        ? Math.max(upTo.nanos(), core.retryTimeout)
        : Nanos.FOREVER;
  }

  private long outage() {
    long now = Loop.now();
    failingSince = OptionalLong.of(failingSince.orElse(now));
    return now - failingSince.getAsLong();
  }

  private void forgetFailures() {
    unreachable.clear();
    redirects = 0;
    failingSince = OptionalLong.empty();
  }
}
