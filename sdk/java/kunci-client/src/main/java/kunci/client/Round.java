package kunci.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * The tries of one request: each on the best connection that wasn't tried, and where its redirects
 * lead. It runs on the loop.
 *
 * <p>The listener gets one outcome for each try. Until the round is cancelled, it also gets the
 * decisions of slow tries that it has heard of as failed.
 */
final class Round {
  /** The pause between two tries when the server names no time. */
  static final long PAUSE = 200 * Nanos.MILLI;

  /** The members elect the successor of a leader whose process has ended in about this time. */
  private static final long SUCCEEDED_AFTER = 50 * Nanos.MILLI;

  private static final int REDIRECTS_MAX = 3;

  /**
   * How often a transfer or cancel is repeated after a node has named another cell. That node's
   * table may be old, and the request can't go elsewhere. A release is repeated for all its time.
   */
  private static final int DISOWNED_MAX = 3;

  private final Cell cell;
  private final Request request;
  private final long answerWithin;
  private final Consumer<Outcome> listener;
  private final List<Link> tried = new ArrayList<>();
  private final List<Try> awaited = new ArrayList<>();
  private final Loop.Timer timeout;
  private final Loop.Timer pause;

  /** The try whose outcome the listener waits for, or null. */
  private Try current;

  /** A late refusal, which counts if the next try has no answer; or null. */
  private Outcome.Decided lateRefusal;

  /** Why the last try failed that wasn't on a learned connection, or null. */
  private String lastFailure;

  /** The newest announcement when the last try began, or null. */
  private Answer.Announcement announcement;

  /** No try is waited for beyond this time of the loop. */
  private long endsAt = Loop.now() + Nanos.FOREVER;

  private int disowned;
  private long triedAt;
  private boolean wasCutShort;
  private boolean wasResent;

  Round(Cell cell, Request request, long answerWithin, Consumer<Outcome> listener) {
    this.cell = cell;
    this.request = request;
    this.answerWithin = answerWithin;
    this.listener = listener;
    timeout = cell.loop.timer(() -> current.timedOut());
    pause = cell.loop.timer(this::tryNext);
    announcement = cell.links.view.announcement();
  }

  void limitTo(long time) {
    endsAt = Loop.now() + time;
  }

  long timeLeft() {
    return endsAt - Loop.now();
  }

  void tryNext() {
    triedAt = Loop.now();
    announcement = cell.links.view.announcement();
    cell.links.pauses.remove(pause);
    cell.links
        .pick(request, tried)
        .ifPresentOrElse(link -> send(link, 0), () -> end(new Outcome.NoneLeft()));
  }

  /**
   * Pauses, and then tries again with every connection to choose from. A new leader ends the pause,
   * also one that was announced during the last try.
   */
  void beginAnewAfter(long delay) {
    tried.clear();
    pause.ringAfter(announcement == cell.links.view.announcement() ? delay : 0);
    cell.links.pauses.add(pause);
  }

  /** Stops for good. A request that wasn't written yet won't be. */
  void cancel() {
    timeout.cancel();
    pause.cancel();
    cell.links.pauses.remove(pause);
    for (Try unanswered : awaited) {
      wasCutShort |= !unanswered.link.withdraw(unanswered);
    }
    awaited.clear();
    current = null;
  }

  /** Whether the round was cancelled or resent while a request that was written had no answer. */
  boolean wasCutShort() {
    return wasCutShort || wasResent;
  }

  /** Whether the round has turned to a new leader while a written request had no answer. */
  boolean wasResent() {
    return wasResent;
  }

  boolean awaitsAnswer() {
    return !awaited.isEmpty();
  }

  /** When the last try began, in the loop's time. */
  long triedAt() {
    return triedAt;
  }

  private void send(Link link, int redirects) {
    tried.add(link);
    current = new Try(link, redirects);
    awaited.add(current);
    if (answerWithin < Nanos.FOREVER) {
      timeout.ringAfter(current.within);
    }
    link.send(current);
  }

  private void end(Outcome outcome) {
    boolean hasNoAnswer = outcome instanceof Outcome.Failed || outcome instanceof Outcome.NoneLeft;
    Outcome counted = hasNoAnswer && lateRefusal != null ? lateRefusal : outcome;
    timeout.cancel();
    current = null;
    lateRefusal = null;
    tell(counted);
  }

  private void tell(Outcome outcome) {
    // Both leaders may answer a try that was resent, and the listener expects one decision of it.
    if (wasResent && outcome instanceof Outcome.Decided) {
      cancel();
    }
    listener.accept(outcome);
  }

  private final class Try implements Call {
    final Link link;
    private final int redirects;
    private final long sentAt = cell.clock.now();
    private final long beganAt = Loop.now();
    final long within = Nanos.clamp(endsAt - beganAt, 0, answerWithin);

    Try(Link link, int redirects) {
      this.link = link;
      this.redirects = redirects;
    }

    @Override
    public Request request() {
      return request;
    }

    @Override
    public boolean isWanted() {
      return awaited.contains(this);
    }

    @Override
    public void answered(Answer answer) {
      if (!awaited.remove(this)) {
        return;
      }
      if (answer instanceof Answer.Moved moved) {
        redirected(moved.leader());
      } else if (answer instanceof Answer.Refused refusal && refusal.redirect().isPresent()) {
        namedOtherCell(refusal);
      } else if (request instanceof Request.Acquire && answer.isMoving()) {
        // An acquire has its own time limit for a move.
        decided(answer);
      } else {
        Outcome.Passing.of(answer).ifPresentOrElse(this::refused, () -> decided(answer));
      }
    }

    @Override
    public void failed(Certainty certainty, String why) {
      if (awaited.remove(this) && this == current) {
        cell.links.view.leadsNoMore(link.node());
        boolean isLeaderGone = redirects > 0 && certainty == Certainty.NOT_APPLIED;
        end(
            isLeaderGone
                ? Outcome.Passing.noLeader("redirected, and " + why, SUCCEEDED_AFTER)
                : failure(certainty, why));
      }
    }

    @Override
    public void isLate(String why) {
      if (this == current) {
        cell.links.view.isLate(link.node());
        end(failure(Certainty.UNKNOWN, why));
      }
    }

    /** The repetition counts as a redirect, so that a try has a limit. */
    @Override
    public void overtaken() {
      if (this != current) {
        return;
      }
      boolean wasWritten = !link.withdraw(this);
      if (!wasWritten) {
        awaited.remove(this);
      }
      wasResent |= wasWritten;
      tried.clear();
      if (redirects < REDIRECTS_MAX) {
        send(cell.links.pick(request, tried).orElseThrow(), redirects + 1);
      } else {
        String why = "no answer from " + link.endpoint + " before a new leader was announced";
        end(failure(wasWritten ? Certainty.UNKNOWN : Certainty.NOT_APPLIED, why));
      }
    }

    void timedOut() {
      link.doubt(beganAt);
      isLate("no answer from " + link.endpoint + " within " + Nanos.text(within));
    }

    /** The failure of a learned address must not hide that of an address which the user knows. */
    private Outcome failure(Certainty certainty, String why) {
      if (!link.isLearned && !link.isOfOtherCell) {
        lastFailure = why;
      }
      String shown = lastFailure == null ? why : lastFailure;
      return new Outcome.Failed(certainty, cell.links.view.given.explained(shown));
    }

    private void redirected(String address) {
      Optional<Endpoint> leader =
          Endpoint.parse(address).map(named -> cell.links.view.noteLeader(link, named));
      if (this == current) {
        leader
            .filter(any -> redirects < REDIRECTS_MAX)
            .flatMap(endpoint -> cell.links.follow(endpoint, tried))
            .ifPresentOrElse(
                next -> send(next, redirects + 1),
                () ->
                    end(
                        Outcome.Passing.noLeader(
                            "redirects lead to no leader, the last to " + address, PAUSE)));
      }
    }

    private void namedOtherCell(Answer.Refused refusal) {
      // A node that is cut off from its leader redirects too.
      cell.links.view.leadsNoMore(link.node());
      if (request instanceof Request.Release || (request.givesUp() && disowned++ < DISOWNED_MAX)) {
        refused(Outcome.Passing.from(refusal));
      } else {
        decided(refusal);
      }
    }

    private void refused(Outcome.Passing passing) {
      if (this == current) {
        if (passing.isNoLeader()) {
          cell.links.view.leadsNoMore(link.node());
        }
        end(passing);
      }
    }

    private void decided(Answer answer) {
      boolean isWithheld = answer instanceof Answer.Withheld;
      if (!isWithheld && answer.redirect().isEmpty()) {
        cell.links.view.noteLeader(link, link.node());
      }
      var decided = new Outcome.Decided(answer, sentAt);
      boolean endsLease =
          (request instanceof Request.Renew || request.keepsSession())
              && answer.ending().isPresent();
      if (this == current) {
        end(decided);
      } else if (isWithheld || (answer instanceof Answer.Refused && !endsLease)) {
        // A newer try may succeed, because a lock that was held may be free by now.
        lateRefusal = decided;
      } else {
        tell(decided);
      }
    }
  }
}
