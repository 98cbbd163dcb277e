// A client that takes its settings from the environment.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Client, type ClientOptions } from "../src/index.js";
import { TestServer } from "../src/testing.js";
import { ENGINES, setVariables, temporaryDirectory } from "./support/helpers.js";
import { startSecuredNode } from "./support/nodes.js";

async function askStatus(options: ClientOptions = {}): Promise<void> {
  await using client = await Client.connect(options);
  await client.status("r");
}

for (const renewOn of ENGINES) {
  test(`locks, lists and watches use the variables' TLS and token, also once it is replaced (${renewOn})`, async (t) => {
    const { variables, admin } = await startSecuredNode(t);
    setVariables(t, variables);
    const tokenId = () => readFileSync(variables.KUNCI_ACCESS_TOKEN_FILE, "utf8").split("_")[1] ?? "";
    await using client = await Client.connect({ renewOn });
    await using lister = await Client.connect();
    const events = (await client.watch("jobs/"))[Symbol.asyncIterator]();

    const oldId = tokenId();
    await admin("access token new job --file job.token");
    await admin("access token remove", oldId);
    await client.with("jobs/a", {}, async () => assert.equal((await lister.list("jobs/")).locks.length, 1));
    for (const kind of ["granted", "released"]) assert.equal((await events.next()).value.kind, kind);

    await admin("access role put jobs --rule", "lock prefix other/");
    await assert.rejects(events.next(), { name: "KunciError", code: "forbidden" });
    await admin("access role put jobs --rule", "read prefix jobs/");
    const last = await client.watch("jobs/");
    await admin("access token remove", tokenId());
    await assert.rejects(last[Symbol.asyncIterator]().next(), { name: "KunciError", code: "unauthenticated" });
  });
}

test("an option beats a token's file, which beats the token, and an empty variable is unset", async (t) => {
  const { endpoint, accessToken = "" } = await TestServer.forTest(t, { access: true });
  const empty = { KUNCI_CA_FILE: "", KUNCI_CERT_FILE: "", KUNCI_ACCESS_TOKEN_FILE: "" };
  setVariables(t, { ...empty, KUNCI_ENDPOINTS: endpoint, KUNCI_ACCESS_TOKEN: accessToken });
  await askStatus();

  process.env.KUNCI_ACCESS_TOKEN_FILE = join(temporaryDirectory(t), "token");
  writeFileSync(process.env.KUNCI_ACCESS_TOKEN_FILE, "wrong");
  await assert.rejects(askStatus(), { code: "unauthenticated" });
  await askStatus({ accessToken });
});

test("a client with its own endpoints takes neither TLS nor a token from the environment", async (t) => {
  const { endpoint, accessToken = "" } = await TestServer.forTest(t, { access: true });
  setVariables(t, { KUNCI_ACCESS_TOKEN: accessToken, KUNCI_CA_FILE: "missing", KUNCI_KEY_FILE: "missing" });
  await assert.rejects(askStatus({ endpoints: endpoint }), { code: "unauthenticated" });
});

test("an error about a variable names it", async (t) => {
  const { endpoint } = await TestServer.forTest(t);
  const cases: [Record<string, string>, RegExp, ClientOptions?][] = [
    [{ KUNCI_CA_FILE: "missing" }, /missing \(KUNCI_CA_FILE\)/],
    [{ KUNCI_ACCESS_TOKEN_FILE: "missing" }, /missing \(KUNCI_ACCESS_TOKEN_FILE\)/],
    [{ KUNCI_ACCESS_TOKEN: "two words" }, /^KUNCI_ACCESS_TOKEN is malformed/],
    [{ KUNCI_CERT_FILE: "a" }, /KUNCI_KEY_FILE is set: set both/],
    [{ KUNCI_CERT_FILE: "a", KUNCI_KEY_FILE: "b" }, /needs TLS.*KUNCI_CA_FILE/],
    [{ KUNCI_KEY_FILE: "b" }, /only one of certificate and key/, { certificate: "a" }],
  ];
  for (const [variables, message, options] of cases) {
    await t.test(Object.keys(variables).join(), async (t) => {
      setVariables(t, { KUNCI_ENDPOINTS: endpoint, ...variables });
      await assert.rejects(askStatus(options), { kind: "invalid", message });
    });
  }
});
