package kunci.client;

import java.util.Optional;

/** Who may hold a resource at the same time. A later release may add modes. */
public enum Mode {
  /** One holder. This is the default. */
  EXCLUSIVE,
  /** See {@link LockRequest#shared}. */
  SHARED,
  /** See {@link LockRequest#permits}. */
  PERMITS;

  /** Parses the mode that a server sent. A mode of a later version gives an empty result. */
  static Optional<Mode> read(String word) {
    return switch (word) {
      case "exclusive" -> Optional.of(EXCLUSIVE);
      case "shared" -> Optional.of(SHARED);
      case "permits" -> Optional.of(PERMITS);
      default -> Optional.empty();
    };
  }
}
