package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.zip.CRC32;

/** Remembers which cell owns which slots of a namespace. */
final class Routes<C> {
  static final int SLOTS = 1_024;
  private static final int NAMESPACES_MAX = 4_096;

  /** The routes of one namespace never overlap. */
  private final Map<String, List<Route<C>>> byNamespace = new HashMap<>();

  private record Route<C>(int first, int last, C cell) {}

  /** The hash of a name before its second slash. */
  static int slotOf(String resource) {
    int end = resource.indexOf('/', resource.indexOf('/') + 1);
    var hash = new CRC32();
    hash.update((end < 0 ? resource : resource.substring(0, end)).getBytes(UTF_8));
    return (int) (hash.getValue() % SLOTS);
  }

  /** Returns the cell of a resource, or null. */
  C find(String resource) {
    List<Route<C>> routes = byNamespace.isEmpty() ? null : byNamespace.get(namespaceOf(resource));
    if (routes != null) {
      int slot = slotOf(resource);
      for (Route<C> route : routes) {
        if (route.first <= slot && slot <= route.last) {
          return route.cell;
        }
      }
    }
    return null;
  }

  /** Replaces what is known about these slots. A full table forgets everything first. */
  void learn(String resource, int first, int last, C cell) {
    String namespace = namespaceOf(resource);
    if (byNamespace.size() >= NAMESPACES_MAX && !byNamespace.containsKey(namespace)) {
      byNamespace.clear();
    }
    List<Route<C>> routes = new ArrayList<>(List.of(new Route<>(first, last, cell)));
    for (Route<C> older : byNamespace.getOrDefault(namespace, List.of())) {
      if (older.first < first) {
        routes.add(new Route<>(older.first, Math.min(older.last, first - 1), older.cell));
      }
      if (older.last > last) {
        routes.add(new Route<>(Math.max(older.first, last + 1), older.last, older.cell));
      }
    }
    byNamespace.put(namespace, routes);
  }

  /** Drops the routes of the resource's namespace to a cell. */
  void forget(String resource, C cell) {
    List<Route<C>> routes = byNamespace.get(namespaceOf(resource));
    if (routes != null) {
      routes.removeIf(route -> route.cell.equals(cell));
    }
  }

  private static String namespaceOf(String resource) {
    int end = resource.indexOf('/');
    return end < 0 ? resource : resource.substring(0, end);
  }
}
