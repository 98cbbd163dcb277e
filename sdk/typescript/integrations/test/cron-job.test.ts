// The example with node-cron.

import assert from "node:assert/strict";
import { test } from "node:test";
import { TestServer } from "kunci-client/testing";
import { startProgram } from "./program.js";

const DONE = "nightly-report is done until ";

test("three processes schedule a job, and it runs once for each time", async (t) => {
  const server = await TestServer.forTest(t);
  const began = Date.now();
  const output: string[] = [];
  const count = (lines: string[], word: string) => lines.filter((line) => line.startsWith(word)).length;
  const runThreeTicks = async () => {
    const own: string[] = [];
    for await (const line of startProgram(t, server, "cron-job.js", "* * * * * *").lines) {
      own.push(line);
      output.push(line);
      if (
        count(output, DONE) > 0 &&
        count(output, "finished") > 0 &&
        count(own, "finished") + count(own, "skipped") >= 3
      )
        return;
    }
    assert.fail("the process has ended");
  };
  await Promise.all([runThreeTicks(), runThreeTicks(), runThreeTicks()]);
  const times = output.flatMap((line) => /^reporting for (\S+)/.exec(line)?.[1] ?? []);
  assert.ok(times.length > 0 && times.every(Date.parse));
  assert.deepEqual(times, [...new Set(times)]);
  const doneUntil = output.find((line) => line.startsWith(DONE))?.slice(DONE.length);
  assert.ok(Date.parse(String(doneUntil)) > began);
});
