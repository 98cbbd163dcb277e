// A user's test, for any runner whose timers are fake by now.

const { Client } = require("kunci-client");
const { TestServer } = require("kunci-client/testing");

module.exports = async function lockUnderFakeTimers(renewOn, advance, expect) {
  const server = await TestServer.start();
  const client = await Client.connect({ endpoints: server.endpoint, renewOn });
  const renewals = async () => (await server.journal()).entries.filter(({ op }) => op === "renew").length;
  await client.with("r", { ttlMs: 60_000, renewEveryMs: 50 }, async (lock) => {
    advance(3_600_000);
    const before = await renewals();
    while ((await renewals()) < before + 3) lock.check();
    expect((await client.list()).locks.length).toBe(1);
  });
  expect(await client.status("r")).toStrictEqual({ held: false, lockDelayMs: 0, queueLength: 0, isClosed: false });
  await client.close();
  await server.close();
};
