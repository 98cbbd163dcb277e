package kunci.client;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.BiConsumer;
import java.util.function.Consumer;

/**
 * One keep of a session. If its answer shows that leases may have ended unnoticed, it counts only
 * after the session's leases are listed. It runs on the loop.
 */
final class Keep {
  private final Cell cell;
  private final Session session;
  private final BiConsumer<Request, Consumer<Outcome>> sender;
  private final Consumer<Renewal> onResult;
  private final Set<Long> listed = new HashSet<>();
  private Session.Extension extension;
  private List<Session.Member> differing;

  /** After a failure, {@code onResult} may still hear what late answers bring. */
  Keep(
      Cell cell,
      Session session,
      BiConsumer<Request, Consumer<Outcome>> sender,
      Consumer<Renewal> onResult) {
    this.cell = cell;
    this.session = session;
    this.sender = sender;
    this.onResult = onResult;
  }

  void send() {
    sender.accept(new Request.Keep(session.proof()), this::answered);
  }

  private void answered(Outcome outcome) {
    if (outcome instanceof Outcome.Decided decided
        && decided.answer() instanceof Answer.Kept kept) {
      extension = new Session.Extension(kept, decided.sentAt());
      differing = session.differingFrom(kept.lostCount());
      if (differing.isEmpty()) {
        apply();
      } else {
        list(0);
      }
    } else {
      fail(outcome);
    }
  }

  private void list(long after) {
    sender.accept(
        new Request.ListLeases(session.proof(), after), outcome -> pageCame(after, outcome));
  }

  private void pageCame(long after, Outcome outcome) {
    if (outcome instanceof Outcome.Decided decided
        && decided.answer() instanceof Answer.Listed page
        && (!page.hasMore() || page.last() > after)) {
      listed.addAll(page.tokens());
      if (page.hasMore()) {
        list(page.last());
      } else {
        apply();
      }
    } else {
      fail(outcome);
    }
  }

  private void apply() {
    for (Session.Member member : differing) {
      if (listed.contains(member.holding.token)) {
        member.lostCount = extension.answer().lostCount();
      } else if (!member.holding.isGivenUp()) {
        cell.keeper.lose(member.holding, Loss.UNKNOWN);
      }
    }
    session.extendedBy(extension);
    onResult.accept(extension.time());
  }

  private void fail(Outcome outcome) {
    int connections = cell.links.count();
    Renewal renewal = Renewal.of(outcome, connections);
    // The answer to another kind of request extends no session.
    onResult.accept(
        renewal instanceof Renewal.Renewed ? new Renewal.Refused(connections) : renewal);
  }
}
