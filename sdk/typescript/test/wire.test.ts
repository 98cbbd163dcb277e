// Runs the examples of `tests/vectors/wire.txt`, and tests how bytes are split into lines.

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Outcome, parseAnswer } from "../src/wire/answer.js";
import { BadAnswer, Lines } from "../src/wire/lines.js";
import { endingOf, errorOf, pauseOf } from "../src/wire/refusal.js";
import { formatRequest, type Request } from "../src/wire/request.js";
import { assertValues, named, vectors } from "./support/helpers.js";

const OPS: Record<string, string> = {
  acquire: "A",
  renew: "N",
  release: "R",
  transfer: "X",
  cancel: "C",
  status: "Q",
  hello: "H",
  ping: "P",
};

test("every line of wire.txt is written or read as it says", () => {
  const lines = vectors("wire.txt");
  assert.ok(lines.length > 0);
  while (lines.length > 0) {
    const pair = lines.splice(0, 2).join("\n");
    const [, verb, given = "", result, expected = ""] = /^(\w+) ([^\n]*)\n(\w+) ([^\n]*)$/.exec(pair) ?? [];
    try {
      if (verb === "write" && result === "gives") assert.equal(write(record(given)), `${expected}\n`);
      else if (verb === "read" && result === "means") assertValues(read(given), record(expected));
      else assert.fail("the step is unknown");
    } catch (cause) {
      throw new Error(pair, { cause });
    }
  }
});

test("lines are the same wherever the reads divide them", () => {
  const bytes = Buffer.from("é/锁 one\r\n🔒\n");
  for (let at = 0; at <= bytes.length; at++) {
    const lines = new Lines();
    assert.deepEqual([...lines.take(bytes.subarray(0, at)), ...lines.take(bytes.subarray(at))], ["é/锁 one", "🔒"]);
  }
});

test("an answer has 68 KiB at most, with or without its end", () => {
  const longest = "é".repeat(34 * 1_024);
  assert.deepEqual(new Lines().take(Buffer.from(`${longest}\r\n`)), [longest]);
  for (const end of ["x", "x\n"]) assert.throws(() => new Lines().take(Buffer.from(longest + end)), BadAnswer);
});

function record(text: string): Record<string, string> {
  return named(`type=${text}`.split(" | "));
}

function write(values: Record<string, string>): string {
  const [count, of] = values.permits?.split("/").map(Number) ?? [];
  const request = {
    op: OPS[values.type ?? ""],
    resource: values.resource,
    owner: values.owner,
    requestId: values.request_id,
    leaseId: values.lease_id,
    ttlMs: values.ttl_ms && Number(values.ttl_ms),
    mode: count ? { count, of } : values.mode,
    also: values.also?.split(";"),
    closeMs: Number(values.close_ms ?? 0),
    metadata: values.metadata,
    caller: values.caller,
    wait: values.wait === "try" ? "try" : Number(values.wait?.replace("forever", "Infinity")),
    lockDelayMs: Number(values.lock_delay_ms),
    accessToken: values.access_token === "none" ? undefined : values.access_token,
  };
  return formatRequest(request as Request, Number(values.tag));
}

function read(text: string): Record<string, unknown> {
  const parts = `${text}\n`.split(/\\x(..)/).map((part, index) => Buffer.from(part, index % 2 ? "hex" : "utf8"));
  try {
    const [answer] = new Lines().take(Buffer.concat(parts)).map(parseAnswer);
    if (!answer) return { type: "ignored" };
    const values = valuesOf(answer.outcome);
    return {
      ...values,
      tag: answer.tag,
      holder: values.holder,
      metadata: values.metadata,
      token: values.token,
      lease_id: values.leaseId,
      remaining_ms: values.remainingMs,
      held_ms: values.heldMs,
      lock_delay_ms: values.lockDelayMs,
      queue: values.queueLength,
      repeated: values.isRepeated,
      already: values.isRepeated,
      final: values.isFinal,
      ending: values.how,
      best_effort: values.isBestEffort,
    };
  } catch (error) {
    if (error instanceof BadAnswer) return { type: "bad" };
    throw error;
  }
}

function valuesOf(outcome: Outcome): Record<string, unknown> {
  if (outcome.type === "status") {
    const { status } = outcome;
    const { holderCount, permits } = status.held ? status : { holderCount: 0, permits: undefined };
    const counts = { holders: holderCount, permits_used: permits?.count, permits_of: permits?.of };
    return { type: "status", ...status, ...counts, closed: status.isClosed };
  }
  if (outcome.type === "members") {
    const { leader, term, isHere = false } = outcome.announcement ?? {};
    return { type: "members", members: outcome.addresses.join(";"), leader, term, here: isHere };
  }
  if (outcome.type !== "refused") return { ...outcome };
  if (pauseOf(outcome) !== undefined) return { ...outcome, type: "passing", pause_ms: pauseOf(outcome) };
  const error = errorOf(outcome);
  const retry = error.retry === "after" ? error.retryAfterMs : error.retry;
  return { ...error, ...outcome.current, type: "error", retry, detail: outcome.detail, how: endingOf(outcome) };
}
