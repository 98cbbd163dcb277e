package kunci.client;

import java.net.ProtocolException;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * What the connections to one cell know together: the id of the cluster, and its leader. It belongs
 * to the loop.
 */
final class ClusterView {
  private static final int LATE_ANSWERS_MAX = 2;

  final GivenAddresses given;

  private final boolean isFixed;
  private String cluster;
  private Optional<String> federation = Optional.empty();
  private Endpoint leader;
  private int lateAnswers;
  private boolean hasConnected;
  private final Set<Link> connected = new HashSet<>();

  /** The announcement with the largest term, or null. */
  private Answer.Announcement announcement;

  /** Takes the only cluster that may answer, or null for any at the given addresses. */
  ClusterView(String cluster, List<Endpoint> addresses) {
    given = new GivenAddresses(addresses);
    this.cluster = cluster;
    isFixed = cluster != null;
  }

  boolean isCell() {
    return federation.isPresent();
  }

  /** Whether an endpoint has led to another cell of the same federation. */
  boolean isOtherCell(Link link, Answer.Welcome welcome) {
    return mayLeadElsewhere(link)
        && isCell()
        && federation.equals(welcome.federation())
        && !welcome.cluster().orElse(cluster).equals(cluster);
  }

  /** Whether a welcome would decide which cluster the client uses. */
  boolean wouldTake(Link link, Answer.Welcome welcome) {
    return given.contains(link.endpoint)
        && welcome.cluster().filter(found -> !found.equals(cluster)).isPresent()
        && (cluster == null || (connected.isEmpty() && !isOtherCell(link, welcome)));
  }

  private boolean mayLeadElsewhere(Link link) {
    return !isFixed && !link.isLearned && !link.isRouted;
  }

  /**
   * Notes a welcome. A node of another cluster than the connected ones is refused, because its
   * locks are other locks. Only a given address leads to another cluster.
   *
   * @return whether the client has moved to another cluster
   */
  boolean welcomed(Link link, Answer.Welcome welcome) throws ProtocolException {
    String found =
        welcome
            .cluster()
            .orElseThrow(() -> new ProtocolException("the node belongs to no cluster yet"));
    boolean isOther = cluster != null && !cluster.equals(found);
    if (isOther) {
      if (!given.contains(link.endpoint) || !connected.isEmpty()) {
        throw new ProtocolException(
            "it belongs to cluster " + found + ", the others to " + cluster);
      }
      leader = null;
      announcement = null;
    }
    cluster = found;
    federation = welcome.federation();
    if (!followsAnnouncement()) {
      leader = welcome.leader().flatMap(Endpoint::parse).orElse(leader);
    }
    return isOther;
  }

  /** Returns null before the first welcome. */
  String cluster() {
    return cluster;
  }

  /** Whether a connection has ever been up. */
  boolean hasConnected() {
    return hasConnected;
  }

  void up(Link link) {
    connected.add(link);
    hasConnected = true;
  }

  void down(Link link) {
    if (connected.remove(link)) {
      given.broke(link.endpoint);
      leadsNoMore(link.node());
    }
  }

  boolean isLeader(Endpoint node) {
    return node.equals(leader);
  }

  /** Returns null before the first announcement. */
  Answer.Announcement announcement() {
    return announcement;
  }

  /** Notes an announcement, and tells whether it is news: a new leader, or that it serves now. */
  boolean announce(Answer.Announcement next) {
    boolean isKnown =
        announcement != null
            && announcement.term() == next.term()
            && (announcement.isHere() || !next.isHere());
    // A term counts only while a connection has it, because a restored cluster has smaller ones.
    if (isKnown || connected.stream().anyMatch(link -> link.term() > next.term())) {
      return false;
    }
    announcement = next;
    leads(next.leader());
    return true;
  }

  /** Whether the link's node neither has announced the largest term nor leads in it. */
  boolean isBehind(Link link) {
    return announcement != null
        && link.term() < announcement.term()
        && !link.node().equals(announcement.leader());
  }

  /**
   * Whether the link is behind, and not because its node has announced no term, as one that knows
   * no leader does.
   */
  boolean hasOldTerm(Link link) {
    return link.term() > 0 && isBehind(link);
  }

  /** Notes who leads according to an answer, unless a later term names another, and returns it. */
  Endpoint noteLeader(Link source, Endpoint node) {
    if (!isBehind(source) || !followsAnnouncement()) {
      leads(node);
    }
    return leader;
  }

  /** Whether the leader of the largest term has neither failed nor named another. */
  private boolean followsAnnouncement() {
    return announcement != null && isLeader(announcement.leader());
  }

  private void leads(Endpoint node) {
    leader = node;
    lateAnswers = 0;
  }

  void leadsNoMore(Endpoint node) {
    if (isLeader(node)) {
      leads(null);
    }
  }

  void isLate(Endpoint node) {
    if (isLeader(node) && ++lateAnswers >= LATE_ANSWERS_MAX) {
      leads(null);
    }
  }
}
