// Servers that are broken or hostile, and connections under pressure.

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { describe, test } from "node:test";
import { createServer, type TLSSocket } from "node:tls";
import { Cancellation } from "../src/cancellation.js";
import { AccessToken } from "../src/links/access-token.js";
import { Call } from "../src/links/call.js";
import { Connection } from "../src/links/connection.js";
import { familiesInTurn, firstToAnswer } from "../src/links/dial.js";
import { checkIdentity } from "../src/links/tls.js";
import { TestClock } from "../src/testing.js";
import { certificates } from "./support/certificates.js";
import { fakeNode, GRANT, type Heard, LEASE_ID } from "./support/fake-node.js";
import { until } from "./support/helpers.js";

const BAD_ANSWERS: Record<string, (heard: Heard) => unknown> = {
  "an endless line": ({ socket }) => socket.write("A".repeat(100_000)),
  garbage: ({ socket }) => socket.write(Buffer.from([0xff, 0x00, 0x0a])),
  "half of a grant": ({ socket }) => socket.end(`A A r ${GRANT}`),
  "the grant of another resource": ({ socket, tag }) => socket.write(`A A other ${GRANT} at=1.0 ${tag}\n`),
  "the answer to another operation": ({ socket, tag }) => socket.write(`A C r ${GRANT} at=1.0 ${tag}\n`),
  "a token that a number would round": ({ answer }) => answer("A", `token=9007199254740993 ${GRANT}`),
  "a lease id with a request in it": ({ answer }) => answer("A", `lease=a%0AP ${GRANT}`),
};

// These tests mostly wait for the client's own time limits.
describe("a broken server", { concurrency: true }, () => {
  for (const [what, A] of Object.entries(BAD_ANSWERS)) {
    test(`${what} is no lock, and its request is taken back`, async (t) => {
      const node = await fakeNode(t, { A });
      const trying = (await node.client()).tryAcquire("r");
      await assert.rejects(trying, { kind: "unreachable", certainty: "unknown" });
      assert.ok(!(await trying.then(String, String)).includes(LEASE_ID));
      await until(() => node.heard("C").length > 0);
    });
  }

  test("a peer that doesn't welcome is no server", async (t) => {
    for (const text of ["HTTP/1.1 400 Bad Request\r\n", "P P at=1.0 #0\n", "W H version=3 at=1.0 #0\n", ""]) {
      const node = await fakeNode(t, { H: ({ socket }) => socket.write(text) });
      await assert.rejects(node.client(), { kind: "unreachable", certainty: "not_applied" });
    }
  });

  test("a node with a smaller version of the protocol isn't used", async (t) => {
    const node = await fakeNode(t, { H: ({ answer }) => answer("W", "version=2 cluster=c") });
    await assert.rejects(node.client(), { kind: "unreachable", message: /speaks version 2 of the protocol/ });
  });

  test("calls end when the server stops reading", async (t) => {
    const node = await fakeNode(t, { H: ({ answer, socket }) => [answer("W", "version=3 cluster=c"), socket.pause()] });
    await assert.rejects((await node.client()).status("r"), { kind: "unreachable", certainty: "not_applied" });
  });

  test("a redirect to something that is no address is a missing leader", async (t) => {
    const node = await fakeNode(t, { A: ({ answer }) => answer("M", "leader=a:99999") });
    await assert.rejects((await node.client({ retryTimeoutMs: 0 })).acquire("r"), {
      kind: "unavailable",
      code: "no_leader",
    });
  });

  test("an answer that comes after the next try counts", async (t) => {
    const tries: Heard[] = [];
    const node = await fakeNode(t, { A: (heard) => tries.push(heard) === 2 && tries[0]?.answer("A", GRANT) });
    assert.equal((await (await node.client({ retryTimeoutMs: 30_000 })).tryAcquire("r"))?.token, 7);
  });

  test("a wait goes on through an outage under its request id, with or without a time for outages", async (t) => {
    for (const throughOutagesMs of [undefined, 60_000]) {
      const tries: string[] = [];
      const A = ({ line, answer, socket }: Heard) => (tries.push(line) > 8 ? answer("A", GRANT) : socket.destroy());
      await using _lock = await (await (await fakeNode(t, { A })).client({ throughOutagesMs })).acquire("r");
      assert.equal(new Set(tries.map((line) => line.split(" ")[4])).size, 1);
    }
  });

  test("a given time for outages ends a wait in the queue", async (t) => {
    const node = await fakeNode(t, { A: ({ socket }) => socket.destroy() });
    const waiting = (await node.client({ throughOutagesMs: 0 })).acquire("r");
    await assert.rejects(waiting, { kind: "unreachable", certainty: "unknown" });
  });

  test("a wait that the cluster's time has outlasted after an outage has timed out", async (t) => {
    let tries = 0;
    const node = await fakeNode(t, {
      A: ({ answer }) => tries++ === 0 && answer("E", "code=outcome_unknown applied=unknown"),
    });
    const clock = new TestClock();
    clock.freeze();
    const waiting = (await node.client({ clock, retryTimeoutMs: 0 })).acquire("r", { waitMs: 100 });
    await until(() => tries > 1);
    clock.leap(100);
    await assert.rejects(waiting, { kind: "timed_out" });
    await until(() => node.heard("C").length > 0);
  });
});

test("a server of another cluster is left out", async (t) => {
  const [own, other] = [await fakeNode(t), await fakeNode(t, { H: () => {} })];
  const client = await own.client({ endpoints: [own.endpoint, other.endpoint] });
  await until(() => other.heard("H").length > 0);
  const [hello = assert.fail()] = other.heard("H");
  hello.answer("W", `version=3 cluster=c2 leader=${other.endpoint}`);
  await until(() => hello.socket.destroyed);
  await client.status("r");
  assert.deepEqual(other.heard("Q"), []);
});

test("the end of a lease counts in the same read as its grant, and only for that lease", async (t) => {
  const clock = new TestClock();
  clock.freeze();
  const ends = "L ? key=r token=7 reason=forced at=1.0\nL ? key=r token=6 reason=expired at=1.0\n";
  const node = await fakeNode(t, { A: ({ socket, tag }) => socket.write(`A A r ${GRANT} at=1.0 ${tag}\n${ends}`) });
  const { signal } = await (await node.client({ clock })).acquire("r");
  await until(() => signal.aborted);
  assert.equal(signal.reason.reason, "forced");
});

/** Returns a welcomed connection whose peer reads or doesn't, and a queue of 5,000 acquires. */
function underPressure(peer: "reads" | "never reads") {
  const socket = new Duplex({
    read() {},
    write: (_bytes, _encoding, done) => peer === "reads" && done(),
    highWaterMark: peer === "reads" ? 2 ** 30 : 2 ** 14,
  });
  const events = { opened() {}, drained() {}, silent() {}, leaseEnded() {}, members() {}, closed() {} };
  const token = new AccessToken({ accessToken: undefined, accessTokenFile: undefined });
  const connection = new Connection(socket as Socket, token, events);
  socket.emit("data", Buffer.from("W H version=3 at=1.0 #0\n"));
  const request = {
    op: "A",
    resource: "r".repeat(256),
    owner: "w",
    requestId: "q",
    ttlMs: 1,
    wait: 1,
    lockDelayMs: 0,
  } as const;
  const acquires = new Set(Array.from({ length: 5_000 }, () => new Call(request, () => {})));
  for (let flushes = 0; flushes < 50; flushes++) connection.send(acquires);
  return { socket, connection, acquires, [Symbol.dispose]: () => connection.close("the test is over") };
}

test("the bytes for a server that never reads are bounded", () => {
  using pressed = underPressure("never reads");
  assert.ok(pressed.socket.writableLength > 60_000 && pressed.socket.writableLength < 70_000);
});

test("no number of waiting acquires keeps a renewal from being sent", () => {
  using pressed = underPressure("reads");
  const renewals = new Set([new Call({ op: "N", resource: "r", leaseId: LEASE_ID }, () => {})]);
  pressed.connection.send(renewals);
  assert.deepEqual([5_000 - pressed.acquires.size, renewals.size], [3_071, 0]);
});

test("no number of waiting acquires keeps a try from being sent", async (t) => {
  const node = await fakeNode(t, { A: ({ line, answer }) => line.startsWith("A free ") && answer("A", GRANT) });
  // With a second address, the node has one connection to fill.
  const options = { endpoints: [node.endpoint, "127.0.0.1:1"], retryTimeoutMs: 30_000, throughOutagesMs: 30_000 };
  const client = await node.client(options);
  for (let count = 0; count < 3_100; count++) client.acquire("busy").catch(() => {});
  await until(() => node.heard("A").length >= 3_071);
  assert.equal((await client.tryAcquire("free"))?.token, 7);
});

test("the addresses of a name are tried in turn, past a dead one", async (t) => {
  assert.deepEqual(familiesInTurn(["::1", "::2", "::3", "127.0.0.1"]), ["::1", "127.0.0.1", "::2", "::3"]);
  const port = Number((await fakeNode(t)).endpoint.split(":")[1]);
  const socket = await firstToAnswer(["127.0.0.253", "127.0.0.1"], port, new Cancellation());
  assert.equal(socket.remoteAddress, "127.0.0.1");
  socket.destroy();
});

test("no access token goes to a node with another name or an older TLS, whatever the environment says", async (t) => {
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";
  t.after(() => delete process.env.NODE_TLS_REJECT_UNAUTHORIZED);
  for (const [host, maxVersion] of [
    ["other.example", "TLSv1.3"],
    ["127.0.0.1", "TLSv1.2"],
  ] as const) {
    const { ca, node: options } = certificates(t, host);
    const node = await fakeNode(t, {}, createServer({ ...options, maxVersion }));
    await assert.rejects(node.client({ ca, accessToken: "secret" }), { kind: "unreachable" });
    assert.deepEqual(node.heard("H"), []);
  }
});

test("a certificate is compared with an IPv6 address without its zone", (t) => {
  const certificate = new X509Certificate(certificates(t, "fe80::1").node.cert);
  assert.equal(checkIdentity(certificate, "fe80::1%eth0"), undefined);
  assert.match(String(checkIdentity(certificate, "fe80::2%eth0")), /isn't for this address/);
});

test("TLS names its protocol, and outlasts a file that is half written", async (t) => {
  const { ca, node: options } = certificates(t, "127.0.0.1");
  const node = await fakeNode(t, {}, createServer(options));
  const client = await node.client({ ca });
  writeFileSync(ca, "");
  for (const socket of node.sockets) socket.destroy();
  await client.status("r");
  const [{ socket } = assert.fail()] = node.heard("Q");
  assert.equal((socket as TLSSocket).alpnProtocol, "kunci/1");
});
