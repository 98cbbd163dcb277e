// What is refused before anything is sent, and what is never shown.

import assert from "node:assert/strict";
import dns from "node:dns/promises";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { inspect } from "node:util";
import { Client } from "../src/index.js";
import { certificates } from "./support/certificates.js";
import { fakeNode, LEASE_ID } from "./support/fake-node.js";
import { ENGINES, temporaryDirectory } from "./support/helpers.js";

const INVALID = { name: "KunciError", kind: "invalid", certainty: "not_applied", retry: "never" };

test("options of a client that can't work are refused with the reason, and without their secrets", async () => {
  const cases: [unknown, RegExp][] = [
    ["10.0.0.1:7400", /no object/],
    [{ endpoints: "http://me:secret@a:1" }, /speaks no HTTP/],
    [{ endpoints: "https://127.0.0.1:1" }, /needs TLS/],
    [{ endpoint: "127.0.0.1:1" }, /no option "endpoint": expected endpoints/],
    [{ endpoints: " , " }, /no address/],
    ...["a", "a:0", "a:65536", "::1:7400", "[a]:1"].map((endpoints): [unknown, RegExp] => [{ endpoints }, /host:port/]),
    [{ retryTimeoutMs: NaN }, /retryTimeoutMs is NaN/],
    [{ bestEffort: "false" }, /expected true or false/],
    [{ sessions: "false" }, /sessions is of type string: expected true or false/],
    [{ discover: 0 }, /discover is of type number: expected true or false/],
    [{ renewOn: "thread" }, /expected loop or worker/],
    [{ certificate: "a", key: "b" }, /certificate needs TLS/],
    [{ ca: "a", key: "b" }, /set both/],
    [{ ca: "a", certificate: "b", key: "-----BEGIN secret" }, /key isn't a path/],
    [{ ca: process.argv[1] }, /is no certificate/],
    [{ accessToken: "secret\nP" }, /single word/],
    [{ accessToken: "secret", accessTokenFile: "b" }, /use one of them/],
    [{ accessTokenFile: "/dev/zero" }, /regular file/],
    [{ accessTokenFile: "missing", renewOn: "worker" }, /read the access token in .*missing/],
  ];
  for (const [options, message] of cases) {
    const connecting = Client.connect(options as never);
    await assert.rejects(connecting, { ...INVALID, message });
    assert.doesNotMatch(await connecting.then(String, String), /secret/);
  }
});

test("names and times that can't work are refused before any request", async (t) => {
  const node = await fakeNode(t);
  const client = await node.client();
  for (const name of ["", "é".repeat(129), "a\nP", " a", "a\u00a0", "e\u0301", "\ud800", undefined as never]) {
    await assert.rejects(client.acquireAll(["a", name]), INVALID);
    await assert.rejects(client.status(name), INVALID);
  }
  for (const option of ["ttlMs", "waitMs", "renewEveryMs", "lockDelayMs", "owner", "requestId", "shared", "permits"]) {
    for (const value of [-1, NaN, "", null, ...(option === "waitMs" ? [] : [1e300])])
      await assert.rejects(client.acquire("r", { [option]: value }), INVALID);
  }
  await assert.rejects(client.acquireAll("orders"), INVALID);
  await assert.rejects(client.with("r", {}, undefined as never), INVALID);
  assert.deepEqual(node.heard("A"), []);
});

test("kinds of locks that can't work are refused before any request", async (t) => {
  const node = await fakeNode(t);
  const client = await node.client();
  const names = (length: number, pad = 1) => Array.from({ length }, (_, index) => String(index).padEnd(pad, "%"));
  const shared = { shared: true, ttlMs: 30_000 };
  await assert.rejects(client.acquireAll([]), { ...INVALID, message: /0 resources/ });
  await assert.rejects(client.acquireAll(names(17)), { ...INVALID, message: /17 resources/ });
  await assert.rejects(client.acquireAll(names(16, 100)), { ...INVALID, message: /shorter names/ });
  await assert.rejects(client.acquireAll(["a", "b", "a"]), { ...INVALID, message: /a twice/ });
  await assert.rejects(client.acquireAll(["a", "b"], shared), INVALID);
  await assert.rejects(client.acquire("r", { ...shared, permits: { count: 1, of: 2 } }), INVALID);
  for (const count of [0, 1.5, 3]) await assert.rejects(client.acquire("r", { permits: { count, of: 2 } }), INVALID);
  assert.throws(() => client.election("r", shared), INVALID);
  const good = { resources: ["r"], leaseId: LEASE_ID, grantToken: 7, token: 7, ttlMs: 30_000 };
  for (const name of Object.keys(good)) await assert.rejects(client.adopt({ ...good, [name]: undefined }), INVALID);
  await assert.rejects(client.adopt({ ...good, leaseId: `${LEASE_ID}\nP` }), INVALID);
  assert.deepEqual([...node.heard("A"), ...node.heard("N")], []);
});

test("a malformed transfer or release leaves the lock held", async (t) => {
  await using lock = await (await (await fakeNode(t)).client()).acquire("r");
  await assert.rejects(lock.transfer(""), INVALID);
  await assert.rejects(lock.transfer("next", { ttlMs: 1 }), INVALID);
  await assert.rejects(lock.release(600_000 as never), INVALID);
  assert.equal(lock.state, "held");
});

test("a TTL or a signal in place of the options of a lock is refused", async (t) => {
  const client = await (await fakeNode(t)).client();
  for (const options of [600_000, new AbortController().signal, null] as never[]) {
    await assert.rejects(client.acquire("r", options), INVALID);
    await assert.rejects(client.acquireAll(["r"], options), INVALID);
    assert.throws(() => client.election("r", options), INVALID);
  }
});

test("the options of a lock reach the server in whole milliseconds", async (t) => {
  const node = await fakeNode(t);
  const options = { ttlMs: 100_000 / 3, waitMs: 20_000.5, lockDelayMs: 500, owner: "me", requestId: "job-1" };
  await using lock = await (await node.client()).acquire("r", options);
  assert.match(node.heard("A")[0]?.line ?? "", /^A r 33.333 20 req=job-1 owner=me delay=0.5 #/);
  assert.equal(lock.owner, "me");
});

for (const renewOn of ENGINES) {
  test(`logs and JSON have neither the lease id nor the access token (${renewOn})`, async (t) => {
    const client = await (await fakeNode(t)).client({ renewOn, accessToken: "secret" });
    await using lock = await client.acquire("r");
    const all = [client, lock, client.election("r")];
    const shown = [
      inspect(all),
      inspect(all, { depth: null, showHidden: true, customInspect: false }),
      JSON.stringify(all),
    ];
    assert.doesNotMatch(shown.join(), new RegExp(`secret|${LEASE_ID}`));
    assert.match(inspect(lock), /token: 7,\s+state: 'held'/);
    assert.equal(lock.leaseId, LEASE_ID);
  });
}

test("an option that would be ignored, and a body that would run too late, are refused", async (t) => {
  const node = await fakeNode(t);
  const client = await node.client();
  await assert.rejects(client.acquire("r", { wait: 100 } as never), { ...INVALID, message: /"wait".*waitMs/ });
  await assert.rejects(client.tryAcquire("r", { ttl: 5_000 } as never), { ...INVALID, message: /"ttl".*ttlMs/ });
  for (const body of [function* () {}, async function* () {}]) {
    await assert.rejects(client.with<unknown>("r", {}, body), INVALID);
    await assert.rejects(client.election("r").run<unknown>(body), INVALID);
  }
  assert.deepEqual(node.heard("A"), []);
});

test("an address may have a scheme and a file a byte order mark, and UTF-16 is named", async (t) => {
  const node = await fakeNode(t);
  const directory = mkdtempSync(`${tmpdir()}/kunci-`);
  t.after(() => rmSync(directory, { recursive: true }));
  const options = { endpoints: `HTTP://${node.endpoint}/`, accessTokenFile: `${directory}/token` };
  writeFileSync(options.accessTokenFile, "\ufeffsecret\r\n");
  await assert.doesNotReject(node.client(options));
  writeFileSync(options.accessTokenFile, "\ufeffsecret", "utf16le");
  await assert.rejects(node.client(options), { ...INVALID, message: /is UTF-16/ });
});

test("an argument of a wrong type is named, and no secret is shown", async (t) => {
  const node = await fakeNode(t);
  const client = await node.client();
  const cases: [() => Promise<unknown>, RegExp][] = [
    [() => client.acquire("r", { ttlMs: "30s" as never }), /ttlMs is of type string.*30_000/],
    [() => client.acquire("r", { signal: new AbortController() as never }), /signal is no AbortSignal/],
    [() => client.acquireAll(undefined as never), /resources are of type undefined/],
    [() => client.status("r", { timeout: 5 } as never), /no option "timeout": expected signal$/],
    [() => client.election("r").campaign(AbortSignal.abort() as never), /single value/],
    [() => client.election("r").run({} as never), /isn't a function/],
    [() => node.client({ accessToken: null as never }), /access token is no string/],
    [() => node.client({ clock: Date.now as never }), /clock is no TestClock/],
    [() => node.client({ endpoints: "me:secret@a:1" }), /^(?!.*secret).*host:port/],
  ];
  for (const [call, message] of cases) await assert.rejects(call(), { ...INVALID, message });
  assert.deepEqual(node.heard("A"), []);
});

test("a generator behind bind or an arrow function is refused", async (t) => {
  const client = await (await fakeNode(t)).client();
  async function* work() {}
  for (const body of [work.bind(null), () => work()]) {
    await assert.rejects(client.with("r", {}, body), { ...INVALID, message: /after its lock is released/ });
  }
});

test("a path may begin with a tilde, and an address end in a slash", async (t) => {
  const node = await fakeNode(t);
  const { HOME } = process.env;
  t.after(() => Object.assign(process.env, { HOME }));
  process.env.HOME = temporaryDirectory(t);
  writeFileSync(`${process.env.HOME}/token`, "secret");
  await assert.doesNotReject(node.client({ endpoints: ` ${node.endpoint}/ `, accessTokenFile: "~/token" }));
});

test("a slow name lookup doesn't count against the limit of the connection", async (t) => {
  const node = await fakeNode(t);
  const lookup = t.mock.method(dns, "lookup", () => setTimeout(1_500, [{ address: "127.0.0.1" }]));
  syncBuiltinESMExports();
  t.after(() => {
    lookup.mock.restore();
    syncBuiltinESMExports();
  });
  await assert.doesNotReject(
    node.client({ endpoints: node.endpoint.replace("127.0.0.1", "slow.invalid"), renewOn: "loop" }),
  );
});

test("an empty key file is refused", async (t) => {
  const { directory, ca } = certificates(t, "127.0.0.1");
  const options = {
    endpoints: "127.0.0.1:1",
    ca,
    certificate: `${directory}/client-report.pem`,
    key: `${directory}/empty`,
  };
  writeFileSync(options.key, "");
  await assert.rejects(Client.connect(options), { ...INVALID, message: /is empty/ });
});
