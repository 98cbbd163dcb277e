package kunci.client;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;

/**
 * The cells that a client knows, and the routes to them. A lone cluster is one cell without routes.
 * It belongs to the loop.
 */
final class Cells {
  /** Far above the 64 cells of a federation, because a restored cell has a new cluster id. */
  private static final int KNOWN_MAX = 256;

  final Cell home;
  final Routes<Cell> routes = new Routes<>();
  private final Core.Settings settings;
  private final List<Cell> known = new ArrayList<>();

  Cells(Core core, Core.Settings settings) {
    this.settings = settings;
    home = new Cell(core, settings, null);
    known.add(home);
  }

  List<Cell> all() {
    return List.copyOf(known);
  }

  /** The home cell, unless another is better connected. */
  Cell best() {
    return known.size() == 1 || home.links.isAnyUp() ? home : bestExcept(List.of()).orElseThrow();
  }

  Optional<Cell> bestExcept(List<Cell> leftOut) {
    return known.stream()
        .filter(cell -> !leftOut.contains(cell))
        .min(Comparator.comparing(cell -> cell.links.reach()));
  }

  /** Returns the cell that a redirect names, unless there is no room for it. */
  Optional<Cell> learn(String resource, Answer.Redirect to) {
    Optional<Cell> owner = open(to.cluster());
    owner.ifPresent(
        cell -> {
          cell.links.refresh(to.addresses());
          routes.learn(resource, to.first(), to.last(), cell);
        });
    return owner;
  }

  /** Takes an endpoint that belongs to another cell than the home cell. */
  void addEndpoint(String cluster, Endpoint endpoint) {
    open(cluster).ifPresent(cell -> cell.links.addEndpoint(endpoint));
  }

  void wake() {
    known.forEach(cell -> cell.keeper.wake());
  }

  private Optional<Cell> open(String cluster) {
    Optional<Cell> found =
        known.stream().filter(cell -> cluster.equals(cell.links.view.cluster())).findFirst();
    if (found.isPresent() || known.size() >= KNOWN_MAX) {
      return found;
    }
    Cell added = new Cell(home.core, settings, cluster);
    known.add(added);
    return Optional.of(added);
  }
}
