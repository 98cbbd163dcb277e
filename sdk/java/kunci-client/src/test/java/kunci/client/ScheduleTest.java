package kunci.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;

class ScheduleTest {
  @Test
  void agreesWithAPlainMapAfterAnyChanges() {
    Timing timing = Timing.of(3 * Nanos.SECOND, Nanos.SECOND);
    var grant = new Renewal.Renewed(0, timing.ttl(), false, 0);
    List<Lease> leases =
        LongStream.range(0, 61).mapToObj(key -> new Lease(key, timing, grant, 0)).toList();
    Schedule schedule = new Schedule();
    Map<Lease, Long> model = new HashMap<>();
    Random random = new Random(1);
    for (int step = 0; step < 3_000; step++) {
      Lease lease = leases.get(random.nextInt(leases.size()));
      long at = random.nextInt(100);
      if (random.nextInt(3) == 0) {
        schedule.remove(lease.turn);
        model.remove(lease);
      } else {
        schedule.set(lease.turn, at);
        model.put(lease, at);
      }
      assertEquals(model.values().stream().reduce(Long.MAX_VALUE, Math::min), schedule.firstAt());
      assertEquals(
          model.keySet().stream().filter(each -> model.get(each) <= at).collect(Collectors.toSet()),
          Set.copyOf(schedule.upTo(at)));
    }
  }
}
