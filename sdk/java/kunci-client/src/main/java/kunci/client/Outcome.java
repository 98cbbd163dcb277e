package kunci.client;

import java.util.Optional;
import java.util.Set;

/** How one try of a request came out. */
sealed interface Outcome {
  /** A server's decision, and the time on the lease clock before its request was sent. */
  record Decided(Answer answer, long sentAt) implements Outcome {}

  /** One connection gave no answer, or none yet. */
  record Failed(Certainty certainty, String why) implements Outcome {}

  /** Every connection has been tried. */
  record NoneLeft() implements Outcome {}

  /** A refusal that passes: the same request may succeed in a moment. */
  record Passing(String code, Certainty certainty, String why, long after) implements Outcome {
    private static final Set<String> CODES =
        Set.of(
            "no_quorum",
            "no_leader",
            "overloaded",
            "storage_low",
            "peer_unreachable",
            "not_enabled",
            "superseded");
    private static final Set<String> DECIDING_CODES =
        Set.of(
            "invalid",
            "tls_required",
            "unauthenticated",
            "forbidden",
            "lock_delay",
            "closed",
            "done",
            "attempts_used",
            "other_schedule",
            "waiters_ahead",
            "other_mode",
            "request_id_reused",
            "out_of_policy",
            "over_limit",
            "rate_limited");

    /** A server that names no pause at all must not make the client spin. */
    static final long AFTER_MIN = 10 * Nanos.MILLI;

    static Optional<Passing> of(Answer answer) {
      return answer instanceof Answer.Refused refused && passes(refused)
          ? Optional.of(from(refused))
          : Optional.empty();
    }

    static Passing from(Answer.Refused refused) {
      long after =
          Nanos.clamp(refused.time("retry_ms").orElse(Round.PAUSE), AFTER_MIN, Round.PAUSE);
      return new Passing(refused.code(), refused.certainty(), refused.words(), after);
    }

    /** With a code that the client doesn't know, only a repetition resolves an unknown outcome. */
    private static boolean passes(Answer.Refused refused) {
      boolean decides = DECIDING_CODES.contains(refused.code()) || refused.ending().isPresent();
      return CODES.contains(refused.code())
          || refused.isMoving()
          || (!decides && refused.certainty() == Certainty.UNKNOWN);
    }

    static Passing noLeader(String why, long after) {
      return new Passing("no_leader", Certainty.NOT_APPLIED, why, after);
    }

    boolean isNoLeader() {
      return code.equals("no_leader") || code.equals("no_quorum");
    }
  }
}
