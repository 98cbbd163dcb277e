package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import example.report.ReportApplication;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Runs three processes of each example of a job. */
@ExtendWith(KunciExtension.class)
class RunOnceTest extends WithProcesses {
  private static final String RAN = "report under token";

  @Test
  void oneOfThreeProgramsRunsTheJobAndALateOneSkipsIt(TestServer kunci) throws Exception {
    kunci.freeze();
    variables.put("KUNCI_ENDPOINTS", kunci.endpoint());
    int runs = 0;
    for (Process process :
        List.of(java(NightlyJob.class), java(NightlyJob.class), java(NightlyJob.class))) {
      runs += outputOf(process).contains(RAN) ? 1 : 0;
    }
    assertEquals(1, runs);
    assertEquals("", outputOf(java(NightlyJob.class)));
  }

  @Test
  void oneOfThreeSpringApplicationsRunsTheJobAndAPropertyBeatsTheEnvironment(TestServer kunci)
      throws Exception {
    variables.put("KUNCI_ENDPOINTS", kunci.endpoint());
    Process first = application("--kunci.client.owner=first");
    Process second = application("--kunci.client.endpoints=");
    variables.putAll(Map.of("KUNCI_ENDPOINTS", "no address", "KUNCI_ACCESS_TOKEN", "no token"));
    Process third = application("--kunci.client.endpoints=" + kunci.endpoint());
    // Each comes to its schedule twice.
    List<String> turns =
        Stream.of(first, second, third)
            .flatMap(
                process ->
                    process
                        .inputReader()
                        .lines()
                        .filter(
                            line -> line.contains(RAN) || line.contains("Not executing 'report'"))
                        .limit(2))
            .toList();
    assertEquals(6, turns.size());
    assertEquals(1, turns.stream().filter(line -> line.contains(RAN)).count());
  }

  private Process application(String property) throws IOException {
    return java(
        ReportApplication.class,
        property,
        "--report.cron=* * * * * *",
        "--logging.level.net.javacrumbs.shedlock=debug");
  }
}
