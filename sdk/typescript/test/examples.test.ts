// The package as a user gets it: the examples of the README and the careful worker, in an empty project.

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { TestServer } from "../src/testing.js";
import { OUT, PROJECT, runNode, temporaryDirectory, until } from "./support/helpers.js";
import { codeBlocks } from "./support/readme.js";

// An import would first search the compiler's whole source for its exports.
const ts: typeof import("typescript") = createRequire(import.meta.url)("typescript");

const examples = codeBlocks("js", "ts").map((block) => ({
  ...block,
  stem: join(PROJECT, `readme-${block.line}.test`),
}));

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

for (const [module, moduleResolution, endings] of [
  ["commonjs", "node10", ["ts"]],
  ["node16", "node16", ["cts", "mts"]],
  ["nodenext", "nodenext", ["cts", "mts"]],
  ["esnext", "bundler", ["ts"]],
] as const) {
  test(`a program compiles as ${module} with the resolution ${moduleResolution}, even without Node's types`, () => {
    const source = `
      import { type Client, lockedJob } from "kunci-client";
      import { TestServer } from "kunci-client/testing";
      declare global { interface AbortSignal {} }
      export const client: Promise<Client> = TestServer.start().then((server) => server.client());
      // @ts-expect-error A token is a number.
      lockedJob("r", { everyMs: 60_000 }, (lock): string => lock.token);`;
    const files = endings.map((ending) => join(PROJECT, `${module}.${ending}`));
    for (const file of files) writeFileSync(file, source);
    const common = { strict: true, target: "es2020", lib: ["es2020"], types: [], skipDefaultLibCheck: true };
    const { options, errors } = ts.convertCompilerOptionsFromJson({ ...common, module, moduleResolution }, PROJECT);
    const faults = [...errors, ...ts.getPreEmitDiagnostics(ts.createProgram(files, options))];
    assert.equal(ts.formatDiagnostics(faults, ts.createCompilerHost(options)), "");
  });
}

for (const { source, line, stem } of examples) {
  test(`the example in line ${line} of the README runs`, async (t) => {
    if (source.includes('from "vitest"')) {
      const vitest = [join(OUT, "node_modules/vitest/vitest.mjs"), "run", "--no-cache", "--testTimeout=60000"];
      assert.match((await runNode([...vitest, `${stem}.ts`], {})).stdout, /Tests +1 passed/);
    } else if (source.includes('from "node:test"')) {
      assert.match((await runNode(["--test-reporter=tap", `${stem}.js`], {})).stdout, /^# pass 1$/m);
    } else {
      const server = await TestServer.forTest(t);
      assert.doesNotMatch((await runNode([`${stem}.js`], server)).stderr, /KunciWarning/);
    }
  });
}

test("the careful worker finishes, and releases its lock", async (t) => {
  const [server, ledger] = [await TestServer.forTest(t), join(temporaryDirectory(t), "ledger")];
  assert.match((await runNode(["examples/careful-worker.js", "one", ledger, "2"], server)).stdout, /has finished/);
  assert.match(readFileSync(ledger, "utf8"), /^(\d+) one 1\n\1 one 2\n$/);
  assert.equal((await (await server.client()).status("orders/42")).held, false);
});

test("the careful worker stops when its lock is lost", async (t) => {
  const [server, ledger] = [await TestServer.forTest(t), join(temporaryDirectory(t), "ledger")];
  const running = runNode(["examples/careful-worker.js", "one", ledger], server);
  const stopped = assert.rejects(running, { code: 3, stdout: /one stops: .*an operator ended it/ });
  await until(() => existsSync(ledger));
  await Promise.all([server.lose("orders/42", "forced"), stopped]);
});
