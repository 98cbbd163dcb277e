// The timers, which share their sockets, and the limit that the calls of one turn share.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Entry, Schedule } from "../src/lease/schedule.js";
import { AnswerLimit } from "../src/links/answer-limit.js";
import { Call } from "../src/links/call.js";
import { keepAlive, Timer } from "../src/timers.js";

test("a timer that has rung or was cleared has no hold on a later one", async () => {
  const rung: string[] = [];
  const cleared = new Timer(1, () => rung.push("cleared"));
  cleared.clear();
  const first = await keepAlive(
    new Promise<Timer>((resolve) => {
      const timer = new Timer(1, () => resolve(timer));
    }),
  );
  await keepAlive(
    new Promise<void>((resolve) => {
      new Timer(2, resolve);
      cleared.clear();
      first.clear();
    }),
  );
  assert.deepEqual(rung, []);
});

test("a shared limit ends only the calls that still wait", async () => {
  const limit = new AnswerLimit();
  const calls = ["a", "b", "c"].map((resource) => new Call({ op: "Q", resource }, () => {}));
  for (const call of calls) limit.add(call);
  const late: Call[] = [];
  const over = new Promise<void>((resolve) =>
    limit.start(1, (call) => {
      late.push(call);
      resolve();
    }),
  );
  for (const call of calls.slice(0, 2)) {
    call.late("overtaken");
    call.withdraw();
  }
  await keepAlive(over);
  assert.deepEqual(
    late.map((call) => call.request.resource),
    ["c"],
  );
});

test("a schedule keeps its order while items are added, moved and removed", () => {
  const schedule = new Schedule<number>();
  const entries = Array.from({ length: 97 }, (_, item) => new Entry(item));
  const times = new Map<number, number>();
  for (let step = 0; step < 5_000; step++) {
    const [item, at] = [(step * 31) % 97, step % 13 === 0 ? Infinity : (step * 7_919) % 1_009];
    const entry = entries[item] as Entry<number>;
    if (step % 5 === 0) {
      schedule.delete(entry);
      times.delete(item);
    } else {
      schedule.set(entry, at);
      times.set(item, at);
    }
    assert.equal(schedule.firstAt, Math.min(...times.values()));
    assert.deepEqual(
      new Set(schedule.upTo(500)),
      new Set([...times].filter(([, time]) => time <= 500).map(([key]) => key)),
    );
  }
});
