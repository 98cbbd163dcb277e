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
  /** The most cells that aren't replaced. A federation has at most 64. */
  private static final int CURRENT_MAX = 256;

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
        .filter(cell -> !cell.isReplaced && !leftOut.contains(cell))
        .min(Comparator.comparing(cell -> cell.links.reach()));
  }

  /** Returns the cell that a redirect names, unless there is no room for it. */
  Optional<Cell> learn(String resource, Answer.Redirect to) {
    Optional<Cell> owner = open(to.cluster());
    owner.ifPresent(
        cell -> {
          cell.name = to.name();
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

  /** Looks for the cells that a new connection shows to be replaced, or to be back. */
  void connected() {
    known.stream().skip(1).forEach(this::updateReplaced);
  }

  /**
   * Whether a cell should leave an address alone until a call needs it. The home cell is never
   * given up, because its endpoints are how the client finds the next restored cluster.
   */
  boolean skipsRetry(Cell cell, Endpoint address) {
    if (cell == home) {
      return known.stream().skip(1).anyMatch(other -> other.links.isConnectedTo(address));
    }
    updateReplaced(cell);
    return cell.isReplaced;
  }

  /**
   * Only connections count as proof, because a node that lags may still redirect to the old
   * cluster.
   */
  private void updateReplaced(Cell cell) {
    cell.isReplaced =
        !cell.links.isConnected()
            && (cell.isReplaced || known.stream().anyMatch(other -> hasPlaceOf(other, cell)));
  }

  /**
   * Whether a cell is connected under the old one's name. While a name is unknown, an address
   * decides.
   */
  private static boolean hasPlaceOf(Cell cell, Cell old) {
    return cell.name.isPresent() && old.name.isPresent()
        ? cell.name.equals(old.name) && cell.links.isConnected()
        : cell.links.isConnectedToAnyOf(old.links);
  }

  private Optional<Cell> open(String cluster) {
    Optional<Cell> found =
        known.stream().filter(cell -> cluster.equals(cell.links.view.cluster())).findFirst();
    if (found.isPresent()
        || known.stream().filter(cell -> !cell.isReplaced).count() >= CURRENT_MAX) {
      return found;
    }
    Cell added = new Cell(home.core, settings, cluster);
    known.add(added);
    return Optional.of(added);
  }
}
