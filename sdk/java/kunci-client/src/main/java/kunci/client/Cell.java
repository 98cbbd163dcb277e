package kunci.client;

import java.util.Optional;

/**
 * A client's state for one cluster, which may be a cell of a federation. Cells share no queue or
 * limit, so a dead one delays no other. It belongs to the loop.
 */
final class Cell {
  final Core core;
  final Loop loop;
  final Clock clock;
  final Links links;
  final Keeper keeper;
  final Sessions sessions;

  /** Empty until a redirect has named it. A restored cell has its old name and a new cluster id. */
  Optional<String> name = Optional.empty();

  /**
   * Whether another cluster has taken its place. It then connects only for a call, such as a
   * renewal.
   */
  boolean isReplaced;

  /** The cluster is null for the home cell, which is the first that an endpoint reaches. */
  Cell(Core core, Core.Settings settings, String cluster) {
    this.core = core;
    loop = core.loop;
    clock = core.clock;
    links = new Links(this, settings, cluster);
    keeper = new Keeper(this);
    sessions = new Sessions(this, settings);
  }
}
