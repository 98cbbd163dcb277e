package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.opentelemetry.sdk.metrics.SdkMeterProvider;
import io.opentelemetry.sdk.metrics.data.MetricData;
import io.opentelemetry.sdk.testing.exporter.InMemoryMetricReader;
import java.time.Duration;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests the example with OpenTelemetry's SDK. */
@ExtendWith(KunciExtension.class)
class OpenTelemetryTest {
  private final InMemoryMetricReader reader = InMemoryMetricReader.create();

  @Test
  void waitsHoldsAndLossesBecomeMetrics(TestServer kunci) throws Exception {
    try (var meters = SdkMeterProvider.builder().registerMetricReader(reader).build()) {
      kunci.freeze();
      Client client =
          kunci.client(options -> options.hooks(new OpenTelemetryHooks(meters.get("kunci"))));
      HeldLock lock = client.lock("r").acquire();
      client.lock("r").tryAcquire();
      kunci.advance(Duration.ofSeconds(3));
      kunci.lose(lock);
      assertEquals(2, await("kunci.lock.wait").getHistogramData().getPoints().size());
      assertEquals(
          3.0, await("kunci.lock.hold").getHistogramData().getPoints().iterator().next().getSum());
      assertEquals(
          1, await("kunci.lock.losses").getLongSumData().getPoints().iterator().next().getValue());
    }
  }

  private MetricData await(String name) throws InterruptedException {
    while (true) {
      for (MetricData metric : reader.collectAllMetrics()) {
        if (metric.getName().equals(name)) {
          return metric;
        }
      }
      Thread.sleep(10);
    }
  }
}
