package kunci.client.boot;

import java.util.Map;
import kunci.client.Client;
import kunci.client.KunciException;

/** Whether the cluster serves this client, in the words of Actuator's statuses. */
record ClusterHealth(String status, Map<String, String> details) {
  static ClusterHealth check(Client client, String resource) {
    try {
      client.status(resource);
      return new ClusterHealth("UP", Map.of("owner", client.owner()));
    } catch (KunciException e) {
      if (e.code().filter("forbidden"::equals).isPresent()) {
        return new ClusterHealth(
            "UNKNOWN",
            Map.of(
                "error",
                e.getMessage()
                    + "; set kunci.health.resource to a name that this client may read"));
      }
      return new ClusterHealth("DOWN", Map.of("error", e.getMessage()));
    }
  }
}
