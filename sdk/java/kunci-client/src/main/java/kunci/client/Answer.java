package kunci.client;

import java.time.OffsetDateTime;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;

/** What a line from a server means. */
sealed interface Answer {
  /** How a lease ended, when this is a refusal which says that it has. */
  default Optional<Loss> ending() {
    return Optional.empty();
  }

  /** The owner of the resource, when this is a refusal which names another cell. */
  default Optional<Redirect> redirect() {
    return Optional.empty();
  }

  /** Whether this refusal says that the resource is moving to another cell. */
  default boolean isMoving() {
    return this instanceof Refused refused
        && refused.code.equals("not_ready")
        && "moving".equals(refused.texts.get("reason"));
  }

  /** Whether the request had already left the queue when this try of it arrived. */
  default boolean wasCancelledEarlier() {
    return this instanceof Refused refused
        && refused.code.equals("cancelled")
        && "true".equals(refused.texts.get("repeated"));
  }

  default boolean isUnauthenticated() {
    return this instanceof Refused refused && refused.code.equals("unauthenticated");
  }

  /** Whether this refusal says that the request's session is over. */
  default boolean endsSession() {
    if (!(this instanceof Refused refused) || ending().isEmpty()) {
      return false;
    }
    String reason = refused.texts.getOrDefault("reason", "");
    return reason.startsWith("session_")
        || reason.equals("unknown_session")
        || reason.equals("wrong_secret");
  }

  /**
   * The token is the lease's own, and the epoch is what a fence is shown. Only a grant of a pool
   * has members, and only that of a job with a calendar has a scheduled time.
   */
  record Granted(
      long token,
      long epoch,
      Secret leaseId,
      long ttlMs,
      boolean isRepeated,
      Optional<InSession> inSession,
      List<String> members,
      Optional<OffsetDateTime> scheduledAt)
      implements Answer {}

  /** The session's count of lost leases at a grant, and its age at that lease's hold limit. */
  record InSession(long lostCount, long endAgeMs) {}

  /** The answer to a begin or a keep. */
  record Kept(String session, long ttlMs, long ageMs, long lostCount) implements Answer {}

  /** A page of a session's grant tokens, in ascending order. */
  record Listed(List<Long> tokens, boolean hasMore) implements Answer {
    /** Zero for an empty page. */
    long last() {
      return tokens.isEmpty() ? 0 : tokens.get(tokens.size() - 1);
    }
  }

  record SessionEnded() implements Answer {}

  /** A server's list of the cluster's members, which answers no request. */
  record Members(List<Endpoint> addresses, Optional<Announcement> announcement) implements Answer {}

  /**
   * The leader that a node knows, and the term in which it leads. With {@code isHere} the node
   * itself leads and serves, although the client may know it under another address.
   */
  record Announcement(Endpoint leader, long term, boolean isHere) {}

  record Renewed(long ttlMs, boolean isFinal, long queueLength) implements Answer {}

  record Released(boolean wasAlready) implements Answer {}

  record Cancelled() implements Answer {}

  record Queried(Status status, Optional<String> metadata) implements Answer {}

  record Moved(String leader) implements Answer {}

  /** The cell that owns these slots of a namespace, both included. It has at least one address. */
  record Redirect(
      Optional<String> name, String cluster, int first, int last, List<Endpoint> addresses) {}

  record Welcome(
      long version,
      Optional<String> cluster,
      Optional<String> leader,
      boolean isBestEffort,
      Optional<String> federation)
      implements Answer {}

  /** A connection's own answer to an acquire that it kept from a cluster without a quorum. */
  record Withheld() implements Answer {}

  record Pong() implements Answer {}

  /** A server's report, which answers no request. */
  record Ended(String resource, long token, Loss how) implements Answer {}

  /** Any refusal, with those of its fields that the client knows, by their names in the line. */
  record Refused(
      String code,
      Certainty certainty,
      Map<String, String> texts,
      Map<String, Long> numbers,
      Optional<Redirect> redirect)
      implements Answer {
    @Override
    public Optional<Loss> ending() {
      return switch (code) {
        case "lease_ended" -> Optional.of(Loss.read(texts.getOrDefault("reason", "")));
        case "expired", "released", "forced", "abandoned", "transferred" ->
            Optional.of(Loss.read(code));
        case "not_holder", "unknown_lease", "proof_not_allowed" -> Optional.of(Loss.UNKNOWN);
        default -> Optional.empty();
      };
    }

    /**
     * Names the cause, since a node answers a caller with a bad token like one without any. The
     * token may be null.
     */
    Refused ofAccessToken(Secret shown) {
      if (shown != null) {
        return withDetail(
            "the node refused this client's access token, which is wrong, revoked or expired: "
                + "`kunci access token new` makes a new one");
      }
      return System.getenv("KUNCI_ACCESS_WITHHELD") == null
          ? this
          : withDetail(
              words()
                  + "; the `kunci exec` or `kunci elect` around this program keeps its access token"
                  + " to itself: give it --pass-access-token");
    }

    private Refused withDetail(String detail) {
      return new Refused(code, certainty, Map.of("detail", detail), numbers, redirect);
    }

    /** Returns a field of milliseconds, in nanoseconds. */
    OptionalLong time(String name) {
      Long millis = numbers.get(name);
      return millis == null ? OptionalLong.empty() : OptionalLong.of(Nanos.ofMillis(millis));
    }

    String words() {
      return switch (code) {
        case "tls_required" -> "the node speaks TLS; name its cluster's authority with ca()";
        case "timed_out" -> "the wait is over; ask with a longer wait";
        case "cancelled" -> "the request was cancelled; ask again if the lock is still wanted";
        default -> texts.getOrDefault("detail", code);
      };
    }
  }
}
