package kunci.client;

import java.net.ProtocolException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;

/** A client's connections to one cell, and the choice among them. It belongs to the loop. */
final class Links {
  /** The most addresses from redirects, and the most learned ones. A cluster has fewer members. */
  private static final int ADDED_MAX = 16;

  final ClusterView view;

  /** The timers of the rounds that pause. A new leader makes them ring. */
  final Set<Loop.Timer> pauses = new LinkedHashSet<>();

  private final Cell cell;
  private final List<Endpoint> given;
  private final boolean discovers;
  private final List<Link> links = new ArrayList<>();
  private final Runnable followMembers = this::followMembers;

  /** The newest list of members. */
  private List<Endpoint> members = List.of();

  private CompletableFuture<Void> connected = CompletableFuture.completedFuture(null);
  private int turn;

  /** The best comes first. */
  enum Reach {
    CONNECTED,
    NOT_CONNECTED,
    NO_ADDRESS
  }

  /** With a cluster, the addresses come later. With null, they are the client's endpoints. */
  Links(Cell cell, Core.Settings settings, String cluster) {
    this.cell = cell;
    discovers = settings.discovers();
    List<Endpoint> endpoints = cluster == null ? settings.endpoints() : List.of();
    view = new ClusterView(cluster, endpoints);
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
    if (isAnyUp()) {
      connected.complete(null);
    } else if (links.stream().allMatch(link -> link.lastFailure() != null)) {
      String reasons =
          links.stream().map(Link::lastFailure).distinct().collect(Collectors.joining("; "));
      connected.completeExceptionally(Errors.unreachable(Certainty.NOT_APPLIED, reasons));
    }
  }

  boolean isAnyUp() {
    return links.stream().anyMatch(link -> link.health() == Link.Health.UP);
  }

  boolean isConnected() {
    return links.stream().anyMatch(Link::isConnected);
  }

  boolean isConnectedTo(Endpoint address) {
    return links.stream().anyMatch(link -> link.isConnected() && link.endpoint.equals(address));
  }

  boolean isConnectedToAnyOf(Links others) {
    return others.links.stream().anyMatch(link -> isConnectedTo(link.endpoint));
  }

  Reach reach() {
    if (isAnyUp()) {
      return Reach.CONNECTED;
    }
    return links.stream().anyMatch(Links::takesRequests) ? Reach.NOT_CONNECTED : Reach.NO_ADDRESS;
  }

  /** Connects to an address that the program has given. */
  void addEndpoint(Endpoint endpoint) {
    include(endpoint).isRouted = false;
  }

  /**
   * Connects to the addresses of a redirect, and drops those of earlier ones that aren't connected.
   */
  void refresh(List<Endpoint> addresses) {
    List<Endpoint> newest = addresses.stream().limit(ADDED_MAX).toList();
    links.stream()
        .filter(link -> link.isRouted && !link.isConnected() && !newest.contains(link.endpoint))
        .toList()
        .forEach(this::drop);
    newest.forEach(this::include);
  }

  int count() {
    int count = 0;
    for (Link link : links) {
      count += takesRequests(link) ? 1 : 0;
    }
    return Math.max(count, 1);
  }

  /** The addresses that may get requests, the best first, and their cluster's id or null. */
  record Known(List<Endpoint> nodes, String cluster) {}

  Known known() {
    start();
    hurryLearned();
    return new Known(
        links.stream()
            .filter(Links::takesRequests)
            .sorted(Comparator.comparingInt(this::rank))
            .map(link -> link.endpoint)
            .distinct()
            .toList(),
        view.cluster());
  }

  /** Checks the cluster of a new connection. */
  void welcomed(Link link, Answer.Welcome welcome) throws ProtocolException {
    link.isOfOtherCell = view.isOtherCell(link, welcome);
    if (link.isOfOtherCell) {
      cell.core.cells.addEndpoint(welcome.cluster().orElseThrow(), link.endpoint);
      throw new ProtocolException("it belongs to another cell");
    }
    if (view.welcomed(link, welcome)) {
      // No learned connection is up, or the client would have stayed. So this drops them all.
      members = List.of();
      followMembers();
    }
  }

  void membersAre(List<Endpoint> addresses) {
    if (discovers) {
      members = addresses;
      followMembersSoon();
    }
  }

  /** Turns to the leader that a connection has announced, if that is news. */
  void followTerm(Answer.Announcement next) {
    // The first term shows no change: the other connections are just about to announce it too.
    boolean isChange = view.announcement() != null && view.announcement().term() < next.term();
    if (!view.announce(next)) {
      return;
    }
    // All these links count as down before the first request chooses its next one.
    List<Call> calls = new ArrayList<>();
    for (Link link : links) {
      boolean isBehind = view.isBehind(link);
      boolean hasMissedTerm = view.hasOldTerm(link) || (isChange && isBehind);
      if (link.isConnected() ? hasMissedTerm : next.isHere() || isBehind) {
        calls.addAll(link.fallBehind());
      }
    }
    calls.forEach(Call::overtaken);
    pauses.forEach(pause -> pause.ringAfter(0));
    cell.keeper.hurry();
  }

  void followMembersSoon() {
    cell.loop.atEndOfTurn(followMembers);
  }

  /** Reconnects to the learned addresses if no connection is up. No request does it for them. */
  void hurryLearned() {
    if (!isAnyUp()) {
      links.stream().filter(link -> link.isLearned).forEach(Link::hurry);
    }
  }

  /** Connects the unknown given addresses, which may rest for longer than a welcome waits. */
  void connectUnknown() {
    links.stream()
        .filter(link -> !link.isConnected() && view.given.isUnknown(link.endpoint))
        .forEach(Link::connect);
  }

  /** A try of a waiter has failed, and the next leader may be behind any broken connection. */
  void retrySoon() {
    links.forEach(Link::retrySoon);
  }

  boolean hasUnsentWaiter() {
    return links.stream().anyMatch(Link::hasUnsentWaiter);
  }

  /**
   * The best connection that wasn't tried: the leader's, then working ones in turn, broken ones
   * last.
   */
  Optional<Link> pick(Request request, List<Link> tried) {
    start();
    List<Link> best = new ArrayList<>();
    int bestRank = Integer.MAX_VALUE;
    for (Link link : links) {
      int rank = rank(link);
      if (rank <= bestRank && takesRequests(link) && !tried.contains(link)) {
        if (rank < bestRank) {
          best.clear();
        }
        best.add(link);
        bestRank = rank;
      }
    }
    if (best.isEmpty() || best.get(0).health() != Link.Health.UP) {
      hurryLearned();
    }
    if (best.isEmpty() && tried.isEmpty()) {
      // Other cells have all its addresses by now. Callers rely on a first try that ends later.
      return Optional.of(links.get(0));
    }
    // Two connections would carry more waiters than a session may have.
    boolean takesFirst = request instanceof Request.Acquire acquire && acquire.session() != null;
    return best.isEmpty()
        ? Optional.empty()
        : Optional.of(best.get(takesFirst ? 0 : Math.floorMod(turn++, best.size())));
  }

  /** The connection to the leader that a redirect named, unless that node was tried. */
  Optional<Link> follow(Endpoint leader, List<Link> tried) {
    if (tried.stream().anyMatch(link -> link.leadsTo(leader))) {
      return Optional.empty();
    }
    return links.stream()
        .filter(link -> link.leadsTo(leader))
        .min(Comparator.comparing(Link::health))
        .or(() -> Optional.of(addLeader(leader)));
  }

  private int rank(Link link) {
    int unlessLeader = view.hasOldTerm(link) ? 2 : 1;
    return 3 * link.health().ordinal() + (view.isLeader(link.node()) ? 0 : unlessLeader);
  }

  private static boolean takesRequests(Link link) {
    return (!link.isLearned && !link.isOfOtherCell) || link.isInReach();
  }

  /** Lets requests wait for an address. It counts as routed, unless they did so already. */
  private Link include(Endpoint endpoint) {
    Link link =
        links.stream()
            .filter(known -> known.endpoint.equals(endpoint))
            .findFirst()
            .orElseGet(() -> add(new Link(cell, endpoint, /* isLearned= */ true)));
    link.isRouted |= link.isLearned;
    link.isLearned = false;
    return link;
  }

  private Link addLeader(Endpoint leader) {
    List<Link> earlier = links.stream().skip(given.size()).filter(link -> !link.isLearned).toList();
    if (earlier.size() >= ADDED_MAX) {
      drop(earlier.get(0));
    }
    return add(new Link(cell, leader, /* isLearned= */ false));
  }

  /** Drops the learned addresses that are neither members nor connected, and adds new members. */
  private void followMembers() {
    links.stream()
        .filter(link -> link.isLearned && !link.isConnected() && !members.contains(link.endpoint))
        .toList()
        .forEach(this::drop);
    long room = ADDED_MAX - links.stream().filter(link -> link.isLearned).count();
    members.stream()
        .distinct()
        .filter(member -> links.stream().noneMatch(link -> link.endpoint.equals(member)))
        .limit(room)
        .toList()
        .forEach(member -> add(new Link(cell, member, /* isLearned= */ true)));
  }

  private void drop(Link link) {
    links.remove(link);
    cell.loop.atEndOfTurn(link::close);
  }

  private void start() {
    if (links.isEmpty()) {
      given.forEach(endpoint -> add(new Link(cell, endpoint, /* isLearned= */ false)));
    }
  }

  private Link add(Link link) {
    links.add(link);
    link.connect();
    return link;
  }
}
