package kunci.client;

import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/**
 * Compares the clusters of the given addresses, before the client takes one as its own. It ignores
 * any other address, and belongs to the loop.
 *
 * <p>Unrelated clusters grant the same lock twice. If each client took the cluster that answers
 * first, two clients with the same addresses could take different ones.
 */
final class GivenAddresses {
  /** How long a welcome waits for the outcomes of the other addresses. */
  private static final long COMPARED_WITHIN = 500 * Nanos.MILLI;

  private static final String TWO_CLUSTERS =
      "the endpoints belong to two clusters, which can grant the same lock";

  private final Set<Endpoint> all;

  /** Those where no try to connect has ended yet, or whose connection has broken since. */
  private final Set<Endpoint> unknown;

  /** Those whose latest try has ended with a welcome that names a cluster. */
  private final Map<Endpoint, Answer.Welcome> welcomes = new LinkedHashMap<>();

  private final Map<Loop.Timer, Answer.Welcome> waits = new LinkedHashMap<>();

  /** The last cluster of most addresses, which objects to others also while its nodes are down. */
  private Map<String, Answer.Welcome> majority = Map.of();

  GivenAddresses(List<Endpoint> addresses) {
    all = Set.copyOf(addresses);
    unknown = new HashSet<>(all);
  }

  boolean contains(Endpoint address) {
    return all.contains(address);
  }

  boolean isUnknown(Endpoint address) {
    return unknown.contains(address);
  }

  void welcomed(Endpoint address, Answer.Welcome welcome) {
    if (contains(address) && welcome.cluster().isPresent()) {
      welcomes.put(address, welcome);
      if (hasMajority(welcome)) {
        majority = Map.of("until now most endpoints", welcome);
      }
      tried(address);
    } else {
      failed(address);
    }
  }

  void failed(Endpoint address) {
    welcomes.remove(address);
    tried(address);
  }

  void broke(Endpoint address) {
    if (contains(address)) {
      welcomes.remove(address);
      unknown.add(address);
    }
  }

  /** Whether most addresses agree with the welcome, or none is unknown. */
  boolean areSettled(Answer.Welcome welcome) {
    return hasMajority(welcome) || unknown.isEmpty();
  }

  /** Has the timer ring when the addresses are settled, or the time is over. */
  void await(Answer.Welcome welcome, Loop.Timer timer) {
    waits.put(timer, welcome);
    timer.ringAfter(COMPARED_WITHIN);
  }

  void endWait(Loop.Timer timer) {
    waits.remove(timer);
    timer.cancel();
  }

  /** Returns why the client can't take the welcome's cluster, if there is a reason. */
  Optional<String> objection(Endpoint address, Answer.Welcome welcome) {
    if (hasMajority(welcome)) {
      return Optional.empty();
    }
    Map<Object, Answer.Welcome> others = new LinkedHashMap<>(welcomes);
    others.putAll(majority);
    return others.entrySet().stream()
        .filter(other -> !areRelated(welcome, other.getValue()))
        .findFirst()
        .map(
            other ->
                "%s: %s is in cluster %s, and %s in cluster %s; give only the nodes of one cluster"
                    .formatted(
                        TWO_CLUSTERS,
                        address,
                        welcome.cluster().orElseThrow(),
                        other.getKey(),
                        other.getValue().cluster().orElseThrow()));
  }

  /** Adds to a failure that no cluster can be taken, which a dead address must not hide. */
  String explained(String why) {
    if (why.contains(TWO_CLUSTERS) || welcomes.values().stream().anyMatch(this::hasMajority)) {
      return why;
    }
    return welcomes.entrySet().stream()
        .findFirst()
        .flatMap(first -> objection(first.getKey(), first.getValue()))
        .map(objection -> why + "; " + objection)
        .orElse(why);
  }

  private void tried(Endpoint address) {
    unknown.remove(address);
    waits.forEach(
        (timer, welcome) -> {
          if (areSettled(welcome)) {
            timer.ringBy(Loop.now());
          }
        });
  }

  private boolean hasMajority(Answer.Welcome welcome) {
    return 2 * welcomes.values().stream().filter(other -> areRelated(welcome, other)).count()
        > all.size();
  }

  /** Whether the two name one cluster, or cells of one federation. */
  private static boolean areRelated(Answer.Welcome one, Answer.Welcome other) {
    return one.cluster().equals(other.cluster())
        || (!one.federation().orElse("").isEmpty() && one.federation().equals(other.federation()));
  }
}
