// The driver of `contributing/conformance.md`: it reads one command per line, calls the installed package, and answers.

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import {
  type AcquireOptions,
  Client,
  type HeldLock,
  KunciError,
  type LockEvent,
  LockLostError,
  lockedJob,
} from "kunci-client";
import { TestClock } from "kunci-client/testing";
import { Command } from "./command.js";
import { describe } from "./describe.js";
import { hold } from "./hold.js";
import { soak } from "./soak.js";

interface Background {
  readonly stop: AbortController;
  readonly answer: Promise<string | HeldLock>;
}

/** With the argument `loop`, the same scenarios check the other engine. */
const renewOn = process.argv[2] === "loop" ? "loop" : undefined;
const clock = new TestClock();
const locks = new Map<string, HeldLock>();
/** The signals are taken at the grant, because asking a lock for its signal would read the clock. */
const signals = new Map<string, AbortSignal>();
const backgrounds = new Map<string, Background>();
const leading = new Map<string, HeldLock>();
const concluding = new Set<string>();
const ownError = new (class OwnError extends Error {})("private");
const hookCalls = { acquired: 0, failed: 0, released: 0, lost: 0 };
let client: Client;
let events: AsyncIterator<LockEvent>;

const verbs: Record<string, (command: Command) => string | Promise<string>> = {
  async connect(command) {
    client = await Client.connect({
      endpoints: command.textIf("endpoints"),
      owner: command.text("owner"),
      ca: command.textIf("ca"),
      certificate: command.textIf("cert"),
      key: command.textIf("cert_key"),
      accessTokenFile: command.textIf("token_file"),
      bestEffort: command.flagIf("best_effort"),
      sessions: command.flagIf("sessions"),
      discover: command.flagIf("discover"),
      retryTimeoutMs: command.numberIf("retry_timeout"),
      hooks: {
        onAcquire: (_resource, _waitedMs, error) => hookCalls[error === undefined ? "acquired" : "failed"]++,
        onRelease: () => hookCalls.released++,
        onLoss: () => hookCalls.lost++,
      },
      clock,
      renewOn,
    });
    return "connected";
  },
  acquire: async (command) => keep(await acquire(command, optionsOf(command)), command.key),
  async try(command) {
    const lock = await (command.textIf("pool")
      ? client.tryAcquireAny(command.list("pool"), command.number("any"), optionsOf(command))
      : client.tryAcquire(command.key, optionsOf(command)));
    return lock ? keep(lock, command.key) : "refused";
  },
  async all(command) {
    const keys = command.list("keys");
    return keep(await client.acquireAll(keys, optionsOf(command)), keys[0]);
  },
  begin: (command) => begin(command.key, (signal) => acquire(command, { ...optionsOf(command), signal })),
  works: (command) => begin(command.key, (signal) => work(command, signal)),
  ends: ({ key }) => end(key),
  abandon: ({ key }) => stop(key).then(() => "abandoned"),
  async release(command) {
    await find(locks, command.key).release({ closeMs: command.numberIf("close") });
    return "released";
  },
  async transfer(command) {
    const options = { ttlMs: command.numberIf("ttl") };
    const { leaseId, grantToken, token, ttlMs } = await find(locks, command.key).transfer(command.text("to"), options);
    return `transferred lease=${leaseId} grant_token=${grantToken} token=${token} ttl=${ttlMs}`;
  },
  async adopt(command) {
    const lock = await client.adopt({
      resources: [command.key],
      leaseId: command.text("lease"),
      grantToken: command.number("grant_token"),
      token: command.number("token"),
      ttlMs: command.number("ttl"),
    });
    return keep(lock);
  },
  async drop({ key }) {
    await using _lock = find(locks, key);
    return "dropped";
  },
  async forgets({ key }) {
    locks.delete(key);
    signals.delete(key);
    await collectGarbage();
    return "forgotten";
  },
  async blocks(command) {
    // A program that chooses to renew on its event loop must not block it.
    if (renewOn === "loop") await sleep(command.number("time"));
    else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, command.number("time"));
    return "unblocked";
  },
  state: ({ key }) => find(locks, key).state,
  resources: ({ key }) => find(locks, key).resources.join(","),
  token: ({ key }) => String(find(locks, key).token),
  grant_token: ({ key }) => String(find(locks, key).grantToken),
  queue: ({ key }) => String(find(locks, key).queueLength),
  final: ({ key }) => (find(locks, key).isFinal ? "final" : "renewable"),
  async loses(command) {
    const signal = find(signals, command.key);
    return sleep(command.number("time"), "held", { signal }).catch(() => (signal.reason as LockLostError).reason);
  },
  leaps(command) {
    clock.leap(command.number("time"));
    return "leapt";
  },
  async crowd(command) {
    const notes: number[] = [];
    const body = async ({ token }: HeldLock) => {
      notes.push(token);
      await sleep(2);
      notes.push(token);
    };
    await Promise.all(Array.from({ length: command.number("count") }, () => client.with(command.key, {}, body)));
    return notes.join(",");
  },
  campaigns: (command) => begin(command.key, (signal) => campaign(command, signal)),
  role: ({ key }) => (leading.has(key) ? "leader" : "candidate"),
  check({ key }) {
    const lock = find(leading, key);
    try {
      lock.check();
      return "passed";
    } catch {
      return "failed";
    }
  },
  concludes({ key }) {
    concluding.add(key);
    return "concluding";
  },
  resigns: ({ key }) => stop(key),
  leader: async ({ key }) => (await client.election(key).leader())?.owner ?? "nobody",
  async metadata({ key }) {
    const status = await client.status(key);
    return status.held && status.metadata ? encodeURIComponent(status.metadata) : "none";
  },
  async list(command) {
    const { locks } = await client.list(command.text("prefix"));
    return locks.map(({ resource }) => encodeURIComponent(resource)).join(",") || "none";
  },
  async listing(command) {
    const { locks, cursor = "" } = await client.list(command.text("prefix"));
    return `${locks.length} cursor=${encodeURIComponent(cursor)}`;
  },
  async watch(command) {
    const options = { cursor: command.textIf("cursor"), after: command.numberIf("after") };
    events = (await client.watch(command.text("prefix"), options))[Symbol.asyncIterator]();
    return "watching";
  },
  async event() {
    const { kind, resource = "", cursor = "" }: LockEvent = (await events.next()).value;
    return `${kind} key=${encodeURIComponent(resource)} cursor=${encodeURIComponent(cursor)}`;
  },
  hooks: () =>
    Object.entries(hookCalls)
      .map((pair) => pair.join("="))
      .join(","),
  closes: () => client.close().then(() => "closed"),
  soak,
  hold,
};

function keep(lock: HeldLock, key = lock.resource): string {
  locks.set(key, lock);
  signals.set(key, lock.signal);
  return "held";
}

function acquire(command: Command, options: AcquireOptions): Promise<HeldLock> {
  if (command.textIf("pool")) return client.acquireAny(command.list("pool"), command.number("any"), options);
  return client.acquire(command.key, options);
}

function optionsOf(command: Command): AcquireOptions {
  const [count, of] = command.textIf("permits")?.split("/") ?? [];
  return {
    ttlMs: command.numberIf("ttl"),
    waitMs: command.numberIf("wait"),
    requestId: command.textIf("id"),
    metadata: command.textIf("metadata"),
    shared: command.textIf("mode") === "shared",
    permits: count === undefined ? undefined : { count: Number(count), of: Number(of) },
  };
}

function begin(key: string, run: (signal: AbortSignal) => Background["answer"]): string {
  const stop = new AbortController();
  backgrounds.set(key, { stop, answer: run(stop.signal).catch(describe) });
  return "begun";
}

async function end(key: string): Promise<string> {
  const answer = await find(backgrounds, key).answer;
  return typeof answer === "string" ? answer : keep(answer, key);
}

function stop(key: string): Promise<string> {
  find(backgrounds, key).stop.abort();
  return end(key);
}

async function work(command: Command, signal: AbortSignal): Promise<string> {
  const leapMs = command.numberIf("leaps");
  const schedule = {
    cron: command.textIf("cron"),
    tz: command.textIf("tz"),
    everyMs: command.numberIf("every"),
    atLeastMs: command.numberIf("once"),
    attempts: command.numberIf("attempts"),
    retryAfterMs: command.numberIf("retry_after"),
    again: command.flagIf("again"),
  };
  const isJob = Object.values(schedule).some((value) => value !== undefined);
  let hasEntered = false;
  let scheduled = "";
  const body = async (lock: HeldLock) => {
    hasEntered = true;
    if (lock.scheduledAt) scheduled = ` scheduled_at=${lock.scheduledAt}`;
    await sleep(command.number("time"), undefined, { signal: lock.signal });
    if (leapMs !== undefined) clock.leap(leapMs);
    if (command.textIf("fails") === "true") throw ownError;
    return `finished${scheduled}`;
  };
  try {
    if (!isJob) return await client.with(command.key, { ...optionsOf(command), signal }, body);
    const { ttlMs, shared, permits } = optionsOf(command);
    // The types of a job's options have no mode, but a program in JavaScript can pass one.
    const mode = { ...(shared && { shared }), ...(permits && { permits }) };
    const options = { ...mode, ...schedule, ttlMs, failIfBusy: command.flagIf("fail_if_busy") };
    const result = await lockedJob(command.key, { ...options, client, signal }, body)();
    return result.ran ? result.value : "skipped";
  } catch (error) {
    if (!hasEntered) return `not_entered kind=${describe(error)}`;
    if (error === ownError) return `own_error${scheduled}`;
    if (error instanceof LockLostError) return "stopped";
    if (error instanceof KunciError && error.kind === "unrecorded") return "unrecorded";
    throw error;
  }
}

async function campaign(command: Command, signal: AbortSignal): Promise<string> {
  const body = (lock: HeldLock) =>
    lead(lock, command).finally(() => {
      if (command.flagIf("fails")) throw ownError;
    });
  try {
    return (await client.election(command.key, optionsOf(command)).run(body, { signal })) ?? "resigned";
  } catch (error) {
    if (error === ownError) return "own_error";
    throw error;
  }
}

async function lead(lock: HeldLock, command: Command): Promise<string> {
  const { resource, signal } = lock;
  leading.set(resource, lock);
  try {
    while (!concluding.delete(resource)) {
      await sleep(50, undefined, { signal });
      if (command.flagIf("checks")) lock.check();
    }
    return "finished";
  } finally {
    leading.delete(resource);
  }
}

async function collectGarbage(): Promise<void> {
  setFlagsFromString("--expose-gc");
  // A weak reference keeps its target until the current turn of the event loop has ended.
  await sleep(0);
  runInNewContext("gc")();
}

function find<T>(map: Map<string, T>, key: string): T {
  const found = map.get(key);
  if (found === undefined) throw new Error(`no earlier command has the key ${key}`);
  return found;
}

async function play(command: Command): Promise<string> {
  return verbs[command.verb]?.(command) ?? `failed ${command.verb} is no verb`;
}

for await (const line of createInterface(process.stdin).on("close", () => process.exit())) {
  const answer = await play(new Command(line)).catch(describe);
  console.log(answer.replaceAll("\n", " "));
}
