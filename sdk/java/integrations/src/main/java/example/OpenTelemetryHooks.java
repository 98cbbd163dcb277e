package example;

import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.metrics.DoubleHistogram;
import io.opentelemetry.api.metrics.LongCounter;
import io.opentelemetry.api.metrics.Meter;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import kunci.client.Hooks;
import kunci.client.Loss;

/**
 * Records waits, holds and losses. Resources aren't attributes, because their number has no bound.
 */
public final class OpenTelemetryHooks implements Hooks {
  private static final List<Double> BUCKETS = List.of(0.001, 0.01, 0.1, 1.0, 10.0, 100.0);

  private final DoubleHistogram waits;
  private final DoubleHistogram holds;
  private final LongCounter losses;

  public OpenTelemetryHooks(Meter meter) {
    waits = seconds(meter, "kunci.lock.wait");
    holds = seconds(meter, "kunci.lock.hold");
    losses = meter.counterBuilder("kunci.lock.losses").build();
  }

  @Override
  public void onAcquire(String resource, Duration waited, Optional<Throwable> error) {
    waits.record(
        waited.toNanos() / 1e9, Attributes.builder().put("acquired", error.isEmpty()).build());
  }

  @Override
  public void onRelease(String resource, Duration held) {
    holds.record(held.toNanos() / 1e9);
  }

  @Override
  public void onLoss(String resource, Loss reason) {
    losses.add(1, Attributes.builder().put("reason", reason.name()).build());
  }

  private static DoubleHistogram seconds(Meter meter, String name) {
    return meter
        .histogramBuilder(name)
        .setUnit("s")
        .setExplicitBucketBoundariesAdvice(BUCKETS)
        .build();
  }
}
