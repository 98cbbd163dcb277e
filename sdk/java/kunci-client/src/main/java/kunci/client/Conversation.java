package kunci.client;

import java.net.ProtocolException;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Runs one open connection: it matches each answer to its call, and detects a server that has
 * stopped answering. It belongs to the loop.
 */
final class Conversation implements Connection.Listener {
  /** The tag of hellos and pings. */
  static final long OWN_TAG = 0;

  private static final long PING_BUSY_AFTER = Nanos.SECOND;
  private static final long PING_IDLE_AFTER = 15 * Nanos.SECOND;

  /** How long the answer to a ping may take. */
  private static final long GONE_AFTER = 1_500 * Nanos.MILLI;

  /** The same after a caller has waited in vain. */
  private static final long DOUBTED_GONE_AFTER = 100 * Nanos.MILLI;

  /** How long a retired connection is kept for late answers. */
  private static final long LATE_ANSWER_WITHIN = 60 * Nanos.SECOND;

  private enum Phase {
    TALKING,
    /** A ping has to be answered by {@code endsAt}. */
    PINGED,
    /**
     * A new connection is being made. This one is used meanwhile, since the network may only be
     * slow.
     */
    SILENT,
    /** It takes no requests, and passes late answers on until {@code endsAt}. */
    RETIRED,
    CLOSED
  }

  private final Cell cell;
  private final Link link;
  private final Connection connection;
  private final Secret shown;
  private final boolean refusesAcquires;

  /** False if the node refused the hello. */
  private final boolean isWelcomed;

  private final Map<Long, Call> unanswered = new LinkedHashMap<>();

  /** Refusals of the access token, which wait until its file has been read. */
  private final Map<Long, Answer> unauthenticated = new HashMap<>();

  private final Loop.Timer watch;

  /** Twice the time of the hello, so that a slow network isn't taken for silence. */
  private final long answersWithin;

  private Phase phase = Phase.TALKING;
  private boolean isDoubted;
  private long lastTag = OWN_TAG;
  private long heardAt = Loop.now();
  private long busySince;
  private long endsAt;

  Conversation(
      Cell cell, Link link, Connection connection, Secret shown, Answer greeting, long greetedAt) {
    this.cell = cell;
    this.link = link;
    this.connection = connection;
    this.shown = shown;
    refusesAcquires =
        greeting instanceof Answer.Welcome welcome
            && welcome.isBestEffort()
            && !cell.core.allowsBestEffort;
    isWelcomed = greeting instanceof Answer.Welcome;
    answersWithin = 2 * (greetedAt - connection.wroteAt());
    watch = cell.loop.timer(this::look);
  }

  boolean isDoubted() {
    return isDoubted;
  }

  /** Writes as many of the link's calls as the server and the socket take. */
  void flush() {
    boolean mayHaveMore;
    do {
      mayHaveMore = fill();
      connection.flush();
    } while (mayHaveMore && connection.hasRoom());
    if (phase == Phase.TALKING) {
      watch.ringBy(pingAt());
    }
  }

  /** Prefers other connections, and pings, if the server has been silent since that time. */
  void doubt(long since) {
    if (heardAt <= since && Loop.now() - since >= answersWithin && !isDoubted) {
      isDoubted = true;
      ping(DOUBTED_GONE_AFTER);
    }
  }

  /** Prefers other connections until the server says anything, and returns the unanswered calls. */
  List<Call> fallBehind() {
    isDoubted = true;
    ping(GONE_AFTER);
    return List.copyOf(unanswered.values());
  }

  void retire() {
    phase = Phase.RETIRED;
    endsAt = Loop.now() + LATE_ANSWER_WITHIN;
    watch.ringAfter(0);
    tellLate();
  }

  @Override
  public void received(AnswerLine line) throws ProtocolException {
    heardAt = Loop.now();
    isDoubted = false;
    if (phase == Phase.PINGED) {
      phase = Phase.TALKING;
    }
    if (line.answer().isUnauthenticated()) {
      link.tokenRefused(this);
    }
    if (line.tag().isPresent()) {
      answered(line.tag().getAsLong(), line.answer());
    } else if (line.answer() instanceof Answer.Ended ended) {
      cell.keeper.ended(ended);
    } else if (line.answer() instanceof Answer.Members members) {
      // Only a welcome proves the cluster, and the client may have left that of a retired
      // connection.
      if (isWelcomed && phase != Phase.RETIRED) {
        cell.links.membersAre(members.addresses());
        members.announcement().ifPresent(link::announced);
      }
    } else if (line.answer() instanceof Answer.Refused refused) {
      // A refusal without a tag is about the whole connection.
      throw new ProtocolException(refused.words());
    }
  }

  @Override
  public void mayWrite() {
    if (phase == Phase.RETIRED) {
      connection.flush();
    } else {
      link.flushSoon();
    }
  }

  @Override
  public void broke(String cause) {
    String why = "the connection to " + link.endpoint + " broke: " + cause;
    phase = Phase.CLOSED;
    watch.cancel();
    connection.close();
    link.broke(this, why);
    List<Call> calls = List.copyOf(unanswered.values());
    unanswered.clear();
    calls.forEach(call -> call.failed(Certainty.UNKNOWN, why));
  }

  /** Takes calls from the link, and tells whether it stopped for lack of room. */
  private boolean fill() {
    while (connection.hasRoom()) {
      Call call = link.next(unanswered.size());
      if (call == null) {
        return false;
      }
      if (refusesAcquires
          && (call.request() instanceof Request.Acquire
              || call.request() instanceof Request.Begin)) {
        call.answered(new Answer.Withheld());
        continue;
      }
      if (unanswered.isEmpty()) {
        busySince = Loop.now();
      }
      unanswered.put(++lastTag, call);
      connection.append(call.request(), lastTag);
    }
    return true;
  }

  private void answered(long tag, Answer answer) {
    if (answer.isUnauthenticated() && unanswered.containsKey(tag)) {
      if (unauthenticated.isEmpty()) {
        cell.core.offload(
            () -> cell.core.accessToken.hasReplaced(shown),
            this::tokenRead,
            error -> broke(Errors.words(error)));
      }
      unauthenticated.put(tag, ((Answer.Refused) answer).ofAccessToken(shown));
    } else {
      deliver(tag, answer);
    }
  }

  private void tokenRead(boolean isReplaced) {
    if (isReplaced) {
      // The callers ask again, and a new connection shows the newer token.
      broke("its access token was replaced");
    } else {
      unauthenticated.forEach(this::deliver);
      link.flushSoon();
    }
    unauthenticated.clear();
  }

  private void deliver(long tag, Answer answer) {
    Call call = unanswered.remove(tag);
    if (call != null) {
      call.answered(answer);
    }
  }

  private long pingAt() {
    return unanswered.isEmpty()
        ? heardAt + PING_IDLE_AFTER
        : Math.max(heardAt, busySince) + PING_BUSY_AFTER;
  }

  /** The timer may ring too early, because setting it at each answer would cost more. */
  private void look() {
    long now = Loop.now();
    switch (phase) {
      case TALKING -> {
        if (now < pingAt()) {
          watch.ringBy(pingAt());
        } else {
          ping(GONE_AFTER);
        }
      }
      case PINGED -> {
        if (now < endsAt) {
          watch.ringBy(endsAt);
        } else {
          fallSilent();
        }
      }
      case RETIRED -> {
        if (now < endsAt && unanswered.values().stream().anyMatch(Call::isWanted)) {
          watch.ringAfter(Nanos.SECOND);
        } else {
          broke("the client closed it");
        }
      }
      case SILENT, CLOSED -> {}
    }
  }

  private void ping(long within) {
    long goneAt = Loop.now() + Math.max(within, answersWithin);
    if (phase == Phase.TALKING) {
      phase = Phase.PINGED;
      endsAt = goneAt;
      // Without room the server doesn't read, and wouldn't see the ping either.
      if (connection.hasRoom()) {
        connection.append(new Request.Ping(), OWN_TAG);
        link.flushSoon();
      }
    }
    endsAt = Math.min(endsAt, goneAt);
    watch.ringBy(endsAt);
  }

  private void fallSilent() {
    phase = Phase.SILENT;
    isDoubted = true;
    link.connect();
    tellLate();
  }

  private void tellLate() {
    String why = link.endpoint + " accepts and doesn't answer";
    List.copyOf(unanswered.values()).forEach(call -> call.isLate(why));
  }
}
