// The package as a user gets it: the examples of the README and the careful worker, in an empty project.

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { connect } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { type TestContext, test } from "node:test";
import { createServer } from "node:tls";
import { TestServer } from "../src/testing.js";
import { certificates } from "./support/certificates.js";
import { listen } from "./support/fake-node.js";
import { OUT, PROJECT, REPO, runNode, temporaryFolder, until } from "./support/helpers.js";

// An import would first search the compiler's whole source for its exports.
const ts: typeof import("typescript") = createRequire(import.meta.url)("typescript");

const readme = readFileSync(join(REPO, "sdk/typescript/README.md"), "utf8");
const examples = [...readme.matchAll(/^```\w*\n(.*?)^```$/gms)].map(({ 1: source = "", index }) => {
  const line = readme.slice(0, index).split("\n").length;
  return { source, line, stem: join(PROJECT, `readme-${line}.test`) };
});

test("the package has its code, its licences and no dependencies", () => {
  const files = readdirSync(join(PROJECT, "node_modules/kunci-client"));
  assert.deepEqual(files.sort(), ["LICENSE-APACHE", "LICENSE-MIT", "README.md", "dist", "package.json"]);
  assert.deepEqual(readdirSync(join(PROJECT, "node_modules")).sort(), [".package-lock.json", "kunci-client"]);
});

test("the README's examples and the package's own types compile", () => {
  assert.ok(examples.length > 0);
  for (const { stem, source } of examples) writeFileSync(`${stem}.ts`, source);
  const options = {
    strict: true,
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.NodeNext,
    lib: ["lib.es2022.d.ts"],
    types: ["node"],
  };
  const program = ts.createProgram(
    examples.map(({ stem }) => `${stem}.ts`),
    options,
  );
  const files = program.getSourceFiles().filter(({ fileName }) => fileName.startsWith(PROJECT));
  const faults = files.flatMap((file) => ts.getPreEmitDiagnostics(program, file));
  assert.equal(ts.formatDiagnostics(faults, ts.createCompilerHost(options)), "");
  for (const { stem } of examples) program.emit(program.getSourceFile(`${stem}.ts`));
});

for (const { source, line, stem } of examples) {
  test(`the example in line ${line} of the README runs`, async (t) => {
    if (source.includes('from "vitest"')) {
      const vitest = [join(OUT, "node_modules/vitest/vitest.mjs"), "run", "--no-cache", "--testTimeout=60000"];
      assert.match((await runNode([...vitest, `${stem}.ts`], {})).stdout, /Tests +1 passed/);
    } else if (source.includes('from "node:test"')) {
      assert.match((await runNode(["--test-reporter=tap", `${stem}.js`], {})).stdout, /^# pass 1$/m);
    } else {
      const place = source.includes("ca.pem") ? await serverWithTls(t) : await TestServer.forTest(t);
      assert.doesNotMatch((await runNode([`${stem}.js`], place)).stderr, /KunciWarning/);
    }
  });
}

test("the careful worker finishes, and releases its lock", async (t) => {
  const [server, ledger] = [await TestServer.forTest(t), join(temporaryFolder(t), "ledger")];
  assert.match((await runNode(["examples/careful-worker.js", "one", ledger, "2"], server)).stdout, /has finished/);
  assert.match(readFileSync(ledger, "utf8"), /^(\d+) one 1\n\1 one 2\n$/);
  assert.equal((await (await server.client()).status("orders/42")).held, false);
});

test("the careful worker stops when its lock is lost", async (t) => {
  const [server, ledger] = [await TestServer.forTest(t), join(temporaryFolder(t), "ledger")];
  const running = runNode(["examples/careful-worker.js", "one", ledger], server);
  const stopped = assert.rejects(running, { code: 3, stdout: /one stops: .*an operator ended it/ });
  await until(() => existsSync(ledger));
  await Promise.all([server.lose("orders/42", "forced"), stopped]);
});

/** The test server speaks no TLS, so a proxy that demands a certificate stands before it. */
async function serverWithTls(t: TestContext) {
  const server = await TestServer.forTest(t, { access: true });
  const { folder, node } = certificates(t, "127.0.0.1");
  writeFileSync(join(folder, "report.token"), `${server.accessToken}\n`);
  const proxy = createServer({ ...node, requestCert: true }, (socket) => {
    pipeline(socket, connect(Number(server.endpoint.split(":")[1]), "127.0.0.1"), socket, () => {});
  });
  return { endpoint: (await listen(t, proxy)).endpoint, cwd: folder };
}
