// Records the use of locks as OpenTelemetry metrics:
//
//   const client = await Client.connect({ hooks: lockMetrics(metrics.getMeter("kunci")) });

import type { Meter } from "@opentelemetry/api";
import { type Hooks, KunciError } from "kunci-client";

export function lockMetrics(meter: Meter): Hooks {
  const waits = meter.createHistogram("kunci.lock.wait", { unit: "ms" });
  const holds = meter.createHistogram("kunci.lock.hold", { unit: "ms" });
  const losses = meter.createCounter("kunci.lock.losses");
  // A time series for each of orders/1, orders/2 and so on would be too many.
  const group = (resource: string) => ({ namespace: resource.split("/")[0] });
  return {
    onAcquire(resource, waitedMs, error) {
      const failure = error instanceof KunciError ? error.kind : "aborted";
      waits.record(waitedMs, { ...group(resource), outcome: error === undefined ? "granted" : failure });
    },
    onRelease: (resource, heldMs) => holds.record(heldMs, group(resource)),
    onLoss: (resource, reason) => losses.add(1, { ...group(resource), reason }),
  };
}
