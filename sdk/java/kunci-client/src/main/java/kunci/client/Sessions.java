package kunci.client;

import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** A client's sessions in one cell, one for each timing in use. It belongs to the loop. */
final class Sessions {
  /** Null without a guardian. */
  final Secret guard;

  private final Cell cell;
  private final boolean isOn;
  private final Map<Timing, Session> current = new HashMap<>();
  private final Set<SessionProof> begun = new HashSet<>();

  Sessions(Cell cell, Core.Settings settings) {
    this.cell = cell;
    isOn = settings.usesSessions();
    guard = settings.guard();
  }

  /** Returns the session for an acquire, perhaps not yet begun; or null if sessions are off. */
  Session of(Timing timing) {
    if (!isOn) {
      return null;
    }
    Session session = current.get(timing);
    if (session != null && !session.isOver()) {
      return session;
    }
    session = new Session(cell, timing);
    current.put(timing, session);
    return session;
  }

  /** Whether a session is still kept, so that its leases don't expire. False for null. */
  boolean isKept(SessionProof session) {
    return begun.contains(session);
  }

  void began(Session session) {
    begun.add(session.proof());
  }

  void remove(Session session) {
    current.remove(session.timing, session);
    begun.remove(session.proof());
  }

  /** Ends the sessions without a lock or an acquire, and waits this long for each answer. */
  void endUnused(long within) {
    for (Session session : List.copyOf(current.values())) {
      if (session.isUnused() && !session.isOver()) {
        session.end(within);
      }
    }
  }
}
