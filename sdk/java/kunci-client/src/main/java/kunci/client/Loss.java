package kunci.client;

import java.util.Optional;

/** Why a lock isn't held any more. A later release may add reasons. */
public enum Loss {
  /** The client's own deadline passed without a renewal. */
  DEADLINE("no renewal was answered before its deadline"),
  /** The policy's maximum hold time is reached, or that of {@link HeldLock#keepBetween}. */
  HOLD_LIMIT("the limit on holding it is reached"),
  /** The server said that the lease's time ran out. */
  EXPIRED("it has expired"),
  /** An operator ended the lease. */
  FORCED("an operator ended it"),
  /** The server ended the lease, because its grant reached no client in time. */
  ABANDONED("it was ended because its grant reached no client in time"),
  /** The lease was released, by this program or by another with its lease id. */
  RELEASED("it was released"),
  /** The lock was transferred, by this program or by another with its lease id. */
  TRANSFERRED("it was transferred"),
  /** The server doesn't know the lease: it ended long ago, or belongs to another cluster. */
  UNKNOWN("the server doesn't know it"),
  /** The thread that renewed the lease has failed, for instance for lack of memory. */
  CLIENT_GONE("the thread that renewed it has failed"),
  /** A {@link Fence} refused the token. Only {@link LockLostException#reason} has this reason. */
  FENCED("the fence has admitted a newer holder");

  final String words;

  /** It is made in advance, because the heap may be full at a loss. */
  final Optional<Loss> asOptional = Optional.of(this);

  Loss(String words) {
    this.words = words;
  }

  /** Reads a server's reason. */
  static Loss read(String reason) {
    return switch (reason) {
      case "expired", "session_expired", "session_exited" -> EXPIRED;
      case "forced", "session_forced" -> FORCED;
      case "abandoned" -> ABANDONED;
      case "released", "session_released" -> RELEASED;
      case "transferred" -> TRANSFERRED;
      default -> UNKNOWN;
    };
  }

  /** Whether the lease has certainly ended on the server too. */
  boolean isServersWord() {
    return this != DEADLINE && this != HOLD_LIMIT && this != CLIENT_GONE;
  }

  /** Whether others may wait for a release. A keep reveals a forced lease only as unknown. */
  boolean awaitsRelease() {
    return !isServersWord() || this == FORCED || this == UNKNOWN;
  }
}
