package kunci.client;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.HashMap;
import java.util.Map;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The spellings of a name. MovedNodeTest in integrations/ looks them up. */
class NameLookupTest {
  @ParameterizedTest
  @CsvSource({"kunci-0.kunci.default.svc, 50", "Kunci-0, 1000", "node1, 2100", "n1, 30000"})
  void aCacheOfThirtySecondsGivesNoOlderAnswerThanThis(String name, long oldestMs) {
    Map<String, Long> cachedAt = new HashMap<>();
    for (long ms = -300_000; ms < 300_000; ms += 10) {
      String spelling = NameLookup.spellingAt(name, ms * Nanos.MILLI);
      assertTrue(spelling.equalsIgnoreCase(name), spelling);
      long askedAt = cachedAt.merge(spelling, ms, (then, now) -> now - then > 30_000 ? now : then);
      assertTrue(ms - askedAt <= oldestMs, spelling + " at " + ms);
    }
  }
}
