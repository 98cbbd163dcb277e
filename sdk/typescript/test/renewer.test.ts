// Runs the scenarios of `tests/vectors/renewer.txt`. The top of that file explains the steps.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Renewal } from "../src/lease/lease.js";
import { Renewer } from "../src/lease/renewer.js";
import { Entry, Schedule } from "../src/lease/schedule.js";
import { type Ending, type LeaseFacts, lossAt, remainingAt, stateAt } from "../src/lease/state.js";
import { type Timing, timingOf } from "../src/lease/timing.js";
import { assertValues, named, vectors } from "./support/helpers.js";

type Values = Record<string, string>;

class Play {
  readonly #renewer = new Renewer();
  readonly #reports = new Map<number, { facts: LeaseFacts; at: number }>();
  #now = 0;

  step(line: string): void {
    const [time, verb = "", ...words] = line.split(" ");
    while (verb !== "resume" && Number(time) > this.#now && this.#renewer.wakeAt < Number(time)) {
      this.#now = Math.max(this.#now, this.#renewer.wakeAt);
      assert.deepEqual(this.#wake(), []);
    }
    this.#now = Number(time);
    const { wakeAt } = this.#renewer;
    if (verb === "close") {
      for (const [key, facts] of this.#renewer.giveUp()) this.#report(key, facts);
    } else if (verb === "wakes") {
      assertValues({ at: wakeAt === Infinity ? "never" : wakeAt }, named(words));
    } else if (verb === "sends") {
      assert.ok(words[0] === "none" || wakeAt <= this.#now);
      assert.deepEqual(this.#wake(), words[0] === "none" ? [] : keysOf(words[0]));
    } else if (verb !== "resume") {
      for (const key of keysOf(words[0])) this.#stepOf(key, verb, named(words.slice(1)));
    }
  }

  #stepOf(key: number, verb: string, values: Values): void {
    const { sent = this.#now, remaining = values.ttl, jitter = 0 } = values;
    const term = { sentAt: Number(sent), remainingMs: Number(remaining), isFinal: "final" in values };
    const [connections, how] = [Number(values.connections), values.how as Ending];
    const tell = (renewal: Renewal) =>
      this.#report(key, this.#renewer["late" in values ? "toldLate" : "told"](key, renewal, this.#now));
    const steps: Record<string, () => void> = {
      keep: () => this.#report(key, this.#renewer.keep(key, { ...term, timing: timing(values), jitter: +jitter })),
      renewed: () => tell({ type: "renewed", ...term }),
      unanswered: () => tell({ type: "no_answer", connections }),
      refused: () => tell({ type: "refused", connections }),
      ended: () =>
        "unasked" in values ? this.#report(key, this.#renewer.ended(key, how)) : tell({ type: "ended", how }),
      forget: () => this.#renewer.forget(key),
      is: () => assertValues(this.#seen(key), values),
    };
    (steps[verb] ?? assert.fail("the step is unknown"))();
  }

  #seen(key: number): Record<string, unknown> {
    const { facts, at } = this.#reports.get(key) ?? assert.fail("the lease is unknown");
    return {
      state: stateAt(facts, this.#now),
      remaining: remainingAt(facts, this.#now),
      final: facts.isFinal,
      loss: lossAt(facts, this.#now)?.replace("client_gone", "closed"),
      pushed: stateAt(facts, at),
    };
  }

  #wake(): number[] {
    const { renew, changed } = this.#renewer.due(this.#now);
    for (const [key, facts] of changed) this.#report(key, facts);
    return renew;
  }

  #report(key: number, facts: LeaseFacts | undefined): void {
    if (facts) this.#reports.set(key, { facts, at: this.#now });
  }
}

const [timings = "", ...plays] = vectors("renewer.txt").join("\n").split("\nplay ");
assert.ok(plays.length > 0);

test("the times of a lease follow from its options", () => eachLine(timings.split("\n"), checkTiming));

for (const [name = "", ...steps] of plays.map((play) => play.split("\n"))) {
  test(name.replaceAll("_", " "), () => {
    const play = new Play();
    eachLine(steps, (line) => play.step(line));
  });
}

test("a schedule agrees with a plain map after any changes", () => {
  const [schedule, model] = [new Schedule<number>(), new Map<number, number>()];
  const entries = Array.from({ length: 61 }, (_, item) => new Entry(item));
  for (let step = 0, random = 1; step < 3_000; step++) {
    random = (random * 48_271) % 2_147_483_647;
    const [item, at] = [random % 61, random % 100];
    const entry = entries[item] as Entry<number>;
    if (random % 3 === 0) {
      schedule.delete(entry);
      model.delete(item);
    } else {
      schedule.set(entry, at);
      model.set(item, at);
    }
    assert.equal(schedule.firstAt, Math.min(...model.values()));
    assert.deepEqual(schedule.upTo(at).sort(), [...model].flatMap(([key, time]) => (time <= at ? key : [])).sort());
  }
});

function eachLine(lines: string[], check: (line: string) => void): void {
  for (const line of lines) {
    try {
      check(line);
    } catch (cause) {
      throw new Error(line, { cause });
    }
  }
}

function checkTiming(line: string): void {
  assert.match(line, /^timing .* (gives .*|refused)$/);
  const [options = {}, expected] = line.split(" gives ").map((part) => named(part.split(" ")));
  if (!expected) assert.throws(() => timing(options), { kind: "invalid" });
  const fields: Record<string, keyof Timing> = {
    every: "renewEveryMs",
    answer_within: "answerWithinMs",
    margin: "marginMs",
    retry_after: "retryAfterMs",
    doubt_after: "doubtAfterMs",
  };
  for (const [name, value] of Object.entries(expected ?? {})) {
    assert.ok(Math.abs(timing(options)[fields[name] ?? assert.fail(name)] - Number(value)) <= 1, name);
  }
}

function timing({ ttl, renew_every }: Values): Timing {
  return timingOf({ ttlMs: Number(ttl), renewEveryMs: renew_every ? Number(renew_every) : undefined, clockStepMs: 0 });
}

function keysOf(ranges = ""): number[] {
  assert.match(ranges, /^[\d,-]+$/);
  return ranges.split(",").flatMap((range) => {
    const [first = 0, last = first] = range.split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, index) => first + index);
  });
}
