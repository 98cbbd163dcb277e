package kunci.client;

import java.net.ProtocolException;
import java.util.HashSet;
import java.util.Optional;
import java.util.Set;

/**
 * What the connections to one cell know together: the id of the cluster, and its leader. It belongs
 * to the loop.
 */
final class ClusterView {
  private static final int LATE_ANSWERS_MAX = 2;

  private final boolean isFixed;
  private String cluster;
  private Optional<String> federation = Optional.empty();
  private Endpoint leader;
  private int lateAnswers;
  private final Set<Link> connected = new HashSet<>();

  /** Takes the only cluster that may answer, or null for any at the given addresses. */
  ClusterView(String cluster) {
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

  private boolean mayLeadElsewhere(Link link) {
    return !isFixed && !link.isLearned && !link.isRouted;
  }

  /**
   * Notes a welcome. A node of another cluster than the connected ones is refused, because its
   * locks are other locks. A learned address never leads to another cluster.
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
      if (!mayLeadElsewhere(link) || !connected.isEmpty()) {
        throw new ProtocolException(
            "it belongs to cluster " + found + ", the others to " + cluster);
      }
      leader = null;
    }
    cluster = found;
    federation = welcome.federation();
    leader = welcome.leader().flatMap(Endpoint::parse).orElse(leader);
    return isOther;
  }

  /** Returns null before the first welcome. */
  String cluster() {
    return cluster;
  }

  void up(Link link) {
    connected.add(link);
  }

  void down(Link link) {
    if (connected.remove(link)) {
      leadsNoMore(link.endpoint);
    }
  }

  boolean isLeader(Endpoint node) {
    return node.equals(leader);
  }

  void leads(Endpoint node) {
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
