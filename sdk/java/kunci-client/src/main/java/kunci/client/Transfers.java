package kunci.client;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;

/** Transfers and adopts leases. It runs on the loop. */
final class Transfers {
  private Transfers() {}

  /**
   * Transfers the lease of a lock that has ended here. A refusal releases that lease. Without a
   * decision the old or the new lease expires; only a session would keep the old one for ever.
   */
  static void transfer(
      Cell cell, Holding holding, Request.Transfer request, CompletableFuture<Transferred> result) {
    cell.keeper.forget(holding);
    var release = holding.release(Closing.NONE);
    Duration ttl = Duration.ofNanos(request.ttl().orElse(holding.timing.ttl()));
    var decision = new CompletableFuture<Answer>();
    decision.whenComplete(
        (answer, undecided) -> {
          if (undecided != null) {
            Releases.repeat(cell, release);
            result.completeExceptionally(undecided);
          } else if (answer instanceof Answer.Granted grant) {
            result.complete(
                new Transferred(
                    holding.resources,
                    grant.leaseId().reveal(),
                    grant.token(),
                    grant.epoch(),
                    ttl));
          } else if (answer.ending().isPresent()) {
            result.completeExceptionally(Errors.ofHolder(holding.resource, answer));
          } else {
            Releases.release(cell, release)
                .whenComplete((none, end) -> result.completeExceptionally(refusal(answer, end)));
          }
        });
    Insisting.ask(cell, request, decision, decided -> decision.complete(decided.answer()));
  }

  /**
   * Renews a transferred lease, and only then makes a lock of it. No failure releases the lease.
   */
  static void adopt(Core core, Transferred lease, CompletableFuture<HeldLock> result) {
    Choices.Wanted wanted =
        Choices.DEFAULT.withTtl(lease.ttl()).check(lease.resources(), core.owner, Names.POOL_MAX);
    Answer.Granted grant = grantOf(lease);
    Request renew =
        new Request.Renew(
            wanted.resource(), grant.leaseId(), OptionalLong.of(wanted.timing().ttl()));
    var routing = new Routing(core, wanted.resource());
    Insisting.askOwner(
        routing,
        renew,
        result,
        decided -> {
          Cell cell = routing.cell();
          if (Renewal.of(decided, cell.links.count()) instanceof Renewal.Renewed time) {
            HeldLock lock = cell.keeper.keep(wanted, grant, time);
            if (!result.complete(lock)) {
              lock.stopRenewing();
            }
          } else {
            result.completeExceptionally(Errors.of(decided.answer()));
          }
        });
  }

  /**
   * An earlier try without an answer may have taken effect. Only another end of the old lease rules
   * that out.
   *
   * @param end the error of its release, or null
   */
  private static KunciException refusal(Answer answer, Throwable end) {
    boolean isRuledOut =
        end == null || (end instanceof LockLostException lost && lost.reason() != Loss.TRANSFERRED);
    return isRuledOut ? Errors.of(answer) : Errors.of(answer).with(Certainty.UNKNOWN);
  }

  /** Checks values from another process. They promise no remaining time. */
  private static Answer.Granted grantOf(Transferred lease) {
    if (!Names.isLeaseId(lease.leaseId())
        || !AnswerLine.isToken(lease.grantToken())
        || !AnswerLine.isToken(lease.token())) {
      throw Errors.invalid(
          "the lease id or a token is malformed: pass on all that transfer returned, unchanged");
    }
    return new Answer.Granted(
        lease.grantToken(),
        lease.token(),
        new Secret(lease.leaseId()),
        0,
        false,
        Optional.empty(),
        List.of(),
        Optional.empty());
  }
}
