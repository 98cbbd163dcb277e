// The holder of `contributing/conformance.md`: it works under one lock, and reports what it does and what it is told.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Worker } from "node:worker_threads";
import { Client, type HeldLock, KunciError, lockedJob } from "kunci-client";
import type { Command } from "./command.js";
import { describe } from "./describe.js";

let hasStarted = false;
let thread: Worker | undefined;

/** Returns the last report, `ended`, which is the response to the command. */
export async function hold(command: Command): Promise<string> {
  process.on("worker", (worker) => {
    thread = worker;
  });
  let client: Client | undefined;
  for (;;) {
    report("asking");
    try {
      client ??= await connect(command);
      return lineOf("ended", await call(client, command));
    } catch (error) {
      const mayRetry = !hasStarted && error instanceof KunciError && (error.isBusy || error.retry !== "never");
      if (!mayRetry) return lineOf("ended", `error ${describe(error)}`);
      report("retrying", describe(error).split(" ")[0]);
      await sleep(250);
    }
  }
}

function connect(command: Command): Promise<Client> {
  return Client.connect({
    endpoints: command.text("endpoints"),
    owner: command.text("owner"),
    accessTokenFile: command.textIf("token_file"),
    sessions: command.text("way") === "session",
  });
}

async function call(client: Client, command: Command): Promise<"ok" | "done"> {
  const lease = { ttlMs: command.number("ttl"), lockDelayMs: command.number("delay") };
  const body = (lock: HeldLock) => work(client, command, lock);
  if (command.text("way") === "once") {
    // The table judges when the lock passes on, which a pause or a bound would delay.
    const job = { atLeastMs: command.numberIf("at_least"), attempts: 1000, retryAfterMs: 0 };
    const options = { ...lease, ...job, client, failIfBusy: true };
    return (await lockedJob(command.key, options, body)()).ran ? "ok" : "done";
  }
  await client.with(command.key, { ...lease, waitMs: command.numberIf("wait") }, body);
  return "ok";
}

async function work(client: Client, command: Command, lock: HeldLock): Promise<void> {
  hasStarted = true;
  report("started", String(lock.token));
  let outcome: string | undefined;
  const { signal } = lock;
  const tell = () => {
    const isOwnRelease = outcome !== undefined && signal.reason.reason === "released";
    if (!isOwnRelease) report("told", signal.reason.reason);
  };
  if (signal.aborted) tell();
  else signal.addEventListener("abort", tell);
  const script = command.textIf("child");
  const child = script ? spawn("sh", ["-c", script], { stdio: ["ignore", "inherit", "inherit"] }) : undefined;
  outcome = await repeatSteps(client, command, lock);
  if (child?.kill("SIGKILL")) await once(child, "exit");
  report("stopped", outcome);
}

async function repeatSteps(client: Client, command: Command, lock: HeldLock): Promise<string> {
  let crashFile = command.textIf("crash");
  // Reading `lock.signal` reads the clock too, so the steps use a signal that was taken before.
  const { signal } = lock;
  const isLost = () => signal.aborted || (!command.flagIf("notice_only") && lock.state === "lost");
  for (;;) {
    const reading = process.hrtime.bigint();
    if (!command.flagIf("stubborn") && isLost()) return "cancelled";
    report("working", undefined, reading);
    if (existsSync(command.text("finish"))) return "finished";
    if (crashFile && existsSync(crashFile)) {
      crashFile = undefined;
      if (command.textIf("fault") === "heap") fillHeap();
      void crash(client, command.key);
    }
    await sleep(50);
  }
}

/** Node has no error for a full heap: it ends the process. */
function fillHeap(): never {
  const ballast: number[][] = [];
  for (;;) ballast.push(new Array(100_000).fill(0));
}

async function crash(client: Client, key: string): Promise<void> {
  void thread?.terminate();
  report("crashed");
  await client.with(`${key}/other`, { waitMs: 2_000 }, () => {}).catch(() => {});
  report("answered");
}

function report(word: string, detail?: string, at?: bigint): void {
  console.log(lineOf(word, detail, at));
}

function lineOf(word: string, detail?: string, at = process.hrtime.bigint()): string {
  return detail ? `${word} ${at} ${detail}` : `${word} ${at}`;
}
