package kunci.client;

import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;

/**
 * Keeps one address connected, and queues the requests that can't be written yet. It belongs to the
 * loop.
 */
final class Link {
  private static final long RETRY_EVERY = 3 * Nanos.SECOND;

  /** The same for a waiter, whom a new leader counts as connected for only 2 s. */
  static final long RETRY_FOR_WAITER_EVERY = 500 * Nanos.MILLI;

  /** A request makes a broken connection again at once, but not more often than this. */
  private static final long RETRY_AT_ONCE_EVERY = 100 * Nanos.MILLI;

  /** A server stops reading at 4,096 requests without an answer, and a ping needs a place too. */
  private static final int UNANSWERED_MAX = 4_095;

  /**
   * Acquires may wait for hours, so they leave places for the renewals and releases that they wait
   * for.
   */
  private static final int UNANSWERED_FOR_WAITER_MAX = UNANSWERED_MAX - Renewer.ON_THEIR_WAY_MAX;

  /** The best comes first. */
  enum Health {
    UP,
    CONNECTING,
    DOWN
  }

  final Endpoint endpoint;

  /**
   * Whether the address comes from a list of members, so that it may be out of this client's reach.
   */
  boolean isLearned;

  /** Whether the address comes from another cell's redirect. */
  boolean isRouted;

  /** Whether its last welcome was from another cell, whose own links use the address. */
  boolean isOfOtherCell;

  private final Cell cell;
  private final Set<Call> waiters = new LinkedHashSet<>();
  private final Set<Call> others = new LinkedHashSet<>();

  /** These go first, because all locks of a session wait for one of them. */
  private final Set<Call> keeps = new LinkedHashSet<>();

  private final Runnable flush = this::flush;
  private final Loop.Timer retry;

  /** The connection that carries requests, or null. */
  private Conversation conversation;

  /** The last announcement on that connection, or null. */
  private Answer.Announcement announcement;

  /** The connection that is being made, or null. A silent one is used until this replaces it. */
  private Opening opening;

  /**
   * Whether the last try to connect succeeded. Calls then wait for the next one, because a working
   * node also closes a connection, when its access token is removed.
   */
  private boolean wasUp;

  /** Whether the node has refused the access token since that try. */
  private boolean needsNewToken;

  private String lastFailure;
  private long notBefore;

  Link(Cell cell, Endpoint endpoint, boolean isLearned) {
    this.cell = cell;
    this.isLearned = isLearned;
    this.endpoint = endpoint;
    retry = cell.loop.timer(this::retry);
  }

  Health health() {
    if (conversation != null) {
      return conversation.isDoubted() ? Health.DOWN : Health.UP;
    }
    return opening != null ? Health.CONNECTING : Health.DOWN;
  }

  boolean isConnected() {
    return conversation != null;
  }

  /** Whether it is connected, or only has to connect again with a new access token. */
  boolean isInReach() {
    return isConnected() || needsNewToken;
  }

  long term() {
    return announcement == null ? 0 : announcement.term();
  }

  /** The address by which the cluster names the node. Only a leader says if it is another. */
  Endpoint node() {
    return announcement != null && announcement.isHere() ? announcement.leader() : endpoint;
  }

  boolean leadsTo(Endpoint address) {
    return endpoint.equals(address) || node().equals(address);
  }

  void announced(Answer.Announcement next) {
    announcement = next;
    cell.links.followTerm(next);
  }

  /** Notes that another node leads now, and returns the calls that wait here. */
  List<Call> fallBehind() {
    List<Call> calls = new ArrayList<>(isConnected() ? conversation.fallBehind() : List.of());
    calls.addAll(queued());
    return calls;
  }

  /** Returns why the last connection failed, or null. */
  String lastFailure() {
    return lastFailure;
  }

  /** Queues a call, which hears nothing before this method has returned. */
  void send(Call call) {
    queueOf(call).add(call);
    flushSoon();
  }

  /** Takes a call out of the queue, and tells whether it was still there. */
  boolean withdraw(Call call) {
    return queueOf(call).remove(call);
  }

  /** A caller has waited in vain since that time. */
  void doubt(long since) {
    if (conversation != null) {
      conversation.doubt(since);
    }
  }

  void flushSoon() {
    cell.loop.atEndOfTurn(flush);
  }

  /** The next call for a connection with so many unanswered ones, or null. */
  Call next(int unanswered) {
    Set<Call> queue = others.isEmpty() && unanswered < UNANSWERED_FOR_WAITER_MAX ? waiters : others;
    if (!keeps.isEmpty()) {
      queue = keeps;
    }
    if (queue.isEmpty() || unanswered >= UNANSWERED_MAX) {
      return null;
    }
    Call call = queue.iterator().next();
    queue.remove(call);
    return call;
  }

  void connect() {
    retry.cancel();
    if (opening == null) {
      notBefore = Loop.now() + RETRY_AT_ONCE_EVERY;
      opening = new Opening(cell, this);
      opening.begin();
    }
  }

  /** Makes a broken connection again now, unless that was just tried. */
  void hurry() {
    if (conversation == null && Loop.now() >= notBefore) {
      connect();
    }
  }

  /** Shortens the pause after which a broken connection is made again. */
  void retrySoon() {
    if (conversation == null && opening == null) {
      retry.ringBy(notBefore - RETRY_AT_ONCE_EVERY + RETRY_FOR_WAITER_EVERY);
    }
  }

  boolean hasUnsentWaiter() {
    return !waiters.isEmpty();
  }

  void opened(Conversation next) {
    Conversation silent = conversation;
    opening = null;
    conversation = next;
    announcement = null;
    wasUp = true;
    needsNewToken = false;
    cell.links.view.up(this);
    cell.core.cells.connected();
    changed(silent);
  }

  void notOpened(String why) {
    Conversation silent = conversation;
    opening = null;
    wasUp = false;
    needsNewToken = false;
    notBefore = Loop.now() + RETRY_AT_ONCE_EVERY;
    down("can't connect to " + endpoint + ": " + why);
    changed(silent);
    failQueued();
  }

  void tokenRefused(Conversation refused) {
    needsNewToken |= refused == conversation;
  }

  void broke(Conversation broken, String why) {
    if (broken == conversation) {
      down(why);
      if (isLearned && !needsNewToken) {
        failQueued();
      }
      flushSoon();
      cell.links.hurryLearned();
    }
  }

  /** Ends a link that is no longer among the client's. */
  void close() {
    if (opening != null) {
      opening.cancel();
    }
    notOpened("its address was replaced by a newer one");
    retry.cancel();
  }

  /**
   * Another cell's address matters again only if a new cluster may have replaced the federation.
   */
  private void retry() {
    boolean isUnwanted = queued().isEmpty() && cell.core.cells.skipsRetry(cell, endpoint);
    if (isUnwanted || (isOfOtherCell && cell.links.isAnyUp())) {
      retry.ringAfter(RETRY_EVERY);
    } else {
      connect();
    }
  }

  private void down(String why) {
    conversation = null;
    lastFailure = why;
    cell.links.view.down(this);
    announcement = null;
    if (isLearned) {
      cell.links.followMembersSoon();
    }
    if (opening == null) {
      retry.ringAfter(cell.links.hasUnsentWaiter() ? RETRY_FOR_WAITER_EVERY : RETRY_EVERY);
    }
  }

  private void changed(Conversation replaced) {
    if (replaced != null) {
      replaced.retire();
    }
    cell.links.healthChanged();
    flushSoon();
  }

  private void flush() {
    if (conversation != null) {
      conversation.flush();
    } else if (opening == null && !(keeps.isEmpty() && waiters.isEmpty() && others.isEmpty())) {
      if (Loop.now() >= notBefore) {
        connect();
      } else if (wasUp) {
        retry.ringBy(notBefore);
      } else {
        failQueued();
      }
    }
  }

  private List<Call> queued() {
    return Stream.of(keeps, others, waiters).flatMap(Set::stream).toList();
  }

  private void failQueued() {
    List<Call> queued = queued();
    keeps.clear();
    others.clear();
    waiters.clear();
    queued.forEach(call -> call.failed(Certainty.NOT_APPLIED, lastFailure));
  }

  private Set<Call> queueOf(Call call) {
    if (call.request().keepsSession()) {
      return keeps;
    }
    boolean mayWait =
        call.request() instanceof Request.Acquire acquire && !(acquire.queue() instanceof Wait.Try);
    return mayWait ? waiters : others;
  }
}
