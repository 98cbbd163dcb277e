// The example with OpenTelemetry's own SDK.

import assert from "node:assert/strict";
import { test } from "node:test";
import { MeterProvider, MetricReader } from "@opentelemetry/sdk-metrics";
import { TestServer } from "kunci-client/testing";
import { lockMetrics } from "../open-telemetry.js";

class Reader extends MetricReader {
  protected async onShutdown(): Promise<void> {}
  protected async onForceFlush(): Promise<void> {}
}

test("waits, holding times and losses become metrics", async (t) => {
  const [server, reader] = [await TestServer.forTest(t), new Reader()];
  const client = await server.client({
    hooks: lockMetrics(new MeterProvider({ readers: [reader] }).getMeter("kunci")),
  });
  await server.freeze();
  const lock = await client.acquire("orders/42");
  await client.tryAcquire("orders/42");
  await server.advance(2_000);
  await server.lose(lock, "forced");

  const { metrics } = (await reader.collect()).resourceMetrics.scopeMetrics[0];
  const points = metrics.flatMap(({ descriptor, dataPoints }) =>
    dataPoints.map(({ attributes, value }) => {
      const sum = typeof value === "number" ? value : Math.round(Number(value.sum));
      return `${descriptor.name} ${Object.values(attributes)} ${sum}`;
    }),
  );
  assert.deepEqual(points, [
    "kunci.lock.wait orders,granted 0",
    "kunci.lock.wait orders,held 0",
    "kunci.lock.hold orders 2000",
    "kunci.lock.losses orders,forced 1",
  ]);
});
