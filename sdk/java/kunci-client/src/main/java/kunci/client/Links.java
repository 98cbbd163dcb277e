package kunci.client;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;

/** The connections of one client, and the choice among them. It belongs to the loop. */
final class Links {
  /** The most addresses that are learned from redirects. A cluster has fewer members. */
  private static final int LEARNED_MAX = 16;

  final ClusterView view = new ClusterView();
  private final Core core;
  private final List<Endpoint> given;
  private final List<Link> links = new ArrayList<>();
  private CompletableFuture<Void> connected = CompletableFuture.completedFuture(null);
  private int turn;

  Links(Core core, List<Endpoint> endpoints) {
    this.core = core;
    // A second connection to a single server survives the end of the first.
    given = endpoints.size() == 1 ? Collections.nCopies(2, endpoints.get(0)) : endpoints;
  }

  /**
   * Completes the result when a server has answered, and fails it when each connection has failed.
   */
  void whenAnyIsUp(CompletableFuture<Void> result) {
    connected = result;
    start();
  }

  void healthChanged() {
    if (connected.isDone()) {
      return;
    }
    if (links.stream().anyMatch(link -> link.health() == Link.Health.UP)) {
      connected.complete(null);
    } else if (links.stream().allMatch(link -> link.lastFailure() != null)) {
      String reasons =
          links.stream().map(Link::lastFailure).distinct().collect(Collectors.joining("; "));
      connected.completeExceptionally(Errors.unreachable(Certainty.NOT_APPLIED, reasons));
    }
  }

  int count() {
    return links.size();
  }

  /**
   * The best connection that wasn't tried: the leader's, then working ones in turn, broken ones
   * last.
   */
  Optional<Link> pick(List<Link> tried) {
    start();
    List<Link> best = new ArrayList<>();
    int bestRank = Integer.MAX_VALUE;
    for (Link link : links) {
      int rank = 2 * link.health().ordinal() + (view.isLeader(link.endpoint) ? 0 : 1);
      if (rank <= bestRank && !tried.contains(link)) {
        if (rank < bestRank) {
          best.clear();
        }
        best.add(link);
        bestRank = rank;
      }
    }
    return best.isEmpty()
        ? Optional.empty()
        : Optional.of(best.get(Math.floorMod(turn++, best.size())));
  }

  /** The connection to the leader that a redirect named, unless that node was tried. */
  Optional<Link> follow(Endpoint leader, List<Link> tried) {
    if (tried.stream().anyMatch(link -> link.endpoint.equals(leader))) {
      return Optional.empty();
    }
    return links.stream()
        .filter(link -> link.endpoint.equals(leader))
        .min(Comparator.comparing(Link::health))
        .or(() -> Optional.of(learn(leader)));
  }

  private Link learn(Endpoint leader) {
    if (links.size() >= given.size() + LEARNED_MAX) {
      core.loop.atEndOfTurn(links.remove(given.size())::close);
    }
    return add(leader);
  }

  private void start() {
    if (links.isEmpty()) {
      given.forEach(this::add);
    }
  }

  private Link add(Endpoint endpoint) {
    Link link = new Link(core, endpoint);
    links.add(link);
    link.connect();
    return link;
  }
}
