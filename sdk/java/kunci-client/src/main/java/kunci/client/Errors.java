package kunci.client;

import java.util.Objects;
import java.util.OptionalLong;
import java.util.Set;

/** Makes the errors that several parts of the client share. */
final class Errors {
  /** The codes of a try that would have had to wait. */
  private static final Set<String> TAKEN = Set.of("held", "lock_delay", "closed", "waiters_ahead");

  private Errors() {}

  static KunciException invalid(String message) {
    return new KunciException(ErrorKind.INVALID, Certainty.NOT_APPLIED, Retry.NEVER, message);
  }

  static KunciException closed(Certainty certainty) {
    return new KunciException(
        ErrorKind.CLOSED, certainty, Retry.NEVER, "the client is closed: connect again");
  }

  static KunciException loopFailed(Certainty certainty) {
    return new KunciException(
        ErrorKind.CLOSED,
        certainty,
        Retry.NEVER,
        "the client's thread has failed, for instance for lack of memory: make a new client");
  }

  static KunciException noThread(String purpose) {
    return new KunciException(
        ErrorKind.UNAVAILABLE,
        Certainty.NOT_APPLIED,
        Retry.AFTER,
        Nanos.SECOND,
        null,
        "the process can't start a thread "
            + purpose
            + ": end other threads, or raise its limits on threads and memory");
  }

  static KunciException timedOut() {
    return new KunciException(
        ErrorKind.TIMED_OUT,
        Certainty.NOT_APPLIED,
        Retry.ANYTIME,
        "the wait is over; ask with a longer wait");
  }

  static KunciException standbyTimedOut(String job, Certainty certainty) {
    return new KunciException(
        ErrorKind.TIMED_OUT,
        certainty,
        Retry.ANYTIME,
        0,
        "timed_out",
        "the wait is over, and the job %s isn't done: `kunci status` shows who has its lock"
            .formatted(job),
        /* isBusy= */ true);
  }

  static KunciException unrecorded(String job, String why) {
    return new KunciException(
        ErrorKind.UNRECORDED,
        Certainty.UNKNOWN,
        Retry.NEVER,
        "the job %s has succeeded, but that couldn't be recorded, so it may run again: %s"
            .formatted(job, why));
  }

  static KunciException leaseEnded(Loss how) {
    return new KunciException(
        ErrorKind.LEASE_ENDED,
        Certainty.NOT_APPLIED,
        Retry.ANYTIME,
        "the lease ended before it could be handed out: " + how.words);
  }

  static KunciException lostTouch() {
    return new KunciException(
        ErrorKind.UNREACHABLE,
        Certainty.UNKNOWN,
        Retry.ANYTIME,
        "the lock was granted, and no server has answered since");
  }

  static KunciException keepRefused() {
    return new KunciException(
        ErrorKind.UNAVAILABLE,
        Certainty.UNKNOWN,
        Retry.ANYTIME,
        "a server refused to extend the lock's session: check the client's access token, and try"
            + " again");
  }

  static KunciException unreachable(Certainty certainty, String why) {
    return new KunciException(
        ErrorKind.UNREACHABLE,
        certainty,
        Retry.AFTER,
        Nanos.SECOND,
        null,
        "no server can be reached: " + why);
  }

  static KunciException bestEffort(Certainty certainty) {
    return new KunciException(
        ErrorKind.REFUSED,
        certainty,
        Retry.NEVER,
        0,
        "best_effort",
        "this cluster serves without a quorum, so a lock may get two holders when a node dies or"
            + " the network splits; if the lock only saves work, or a fence protects the data, set"
            + " bestEffort(true)");
  }

  /** The error for any answer but the one that the caller hoped for. */
  static KunciException of(Answer answer) {
    if (answer instanceof Answer.Refused refused) {
      return refused(refused);
    }
    return new KunciException(
        ErrorKind.REFUSED,
        Certainty.UNKNOWN,
        Retry.ANYTIME,
        0,
        "outcome_unknown",
        "the server's answer doesn't match the request; check that the versions are compatible");
  }

  /** The same for a request of a holder, to whom the end of the lease is a loss. */
  static KunciException ofHolder(String resource, Answer answer) {
    return answer
        .ending()
        .<KunciException>map(how -> new LockLostException(resource, how))
        .orElseGet(() -> of(answer));
  }

  /** Whether an error only says that a try found the resource taken. */
  static boolean isTaken(Throwable error) {
    return error instanceof KunciException e && e.code().filter(TAKEN::contains).isPresent();
  }

  /** Whether an error only says that a start found its job done. */
  static boolean isDone(KunciException error) {
    return error.code().filter("done"::equals).isPresent();
  }

  /** The text of a failure of the system, which may have no message. */
  static String words(Throwable error) {
    return Objects.requireNonNullElse(error.getMessage(), error.toString());
  }

  private static KunciException refused(Answer.Refused refused) {
    String code = refused.code();
    ErrorKind kind =
        switch (code) {
          case "timed_out" -> ErrorKind.TIMED_OUT;
          case "cancelled" -> ErrorKind.CANCELLED;
          case "invalid", "out_of_policy" -> ErrorKind.INVALID;
          case "other_schedule" -> ErrorKind.OTHER_SCHEDULE;
          default -> refused.ending().isPresent() ? ErrorKind.LEASE_ENDED : ErrorKind.REFUSED;
        };
    if (kind != ErrorKind.INVALID
        && kind != ErrorKind.REFUSED
        && kind != ErrorKind.OTHER_SCHEDULE) {
      return new KunciException(kind, refused.certainty(), Retry.ANYTIME, 0, code, refused.words());
    }
    boolean isBusy = TAKEN.contains(code) || code.equals("attempts_used");
    boolean isTaken = isBusy || code.equals("done");
    OptionalLong after = refused.time(isTaken ? "delay_ms" : "retry_ms");
    Retry withoutTime = isTaken ? Retry.ANYTIME : Retry.NEVER;
    return new KunciException(
        kind,
        refused.certainty(),
        after.isPresent() ? Retry.AFTER : withoutTime,
        after.orElse(0),
        code,
        code + ": " + refused.words(),
        isBusy);
  }
}
