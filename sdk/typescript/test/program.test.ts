// Which program the test server starts. tests/root/packages installs the real packages.

import assert from "node:assert/strict";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { TestServer } from "../src/testing.js";
import { setVariables, temporaryDirectory } from "./support/helpers.js";

const STORE = "node_modules/.pnpm/kunci-cli/node_modules";

/** Changes to a project that has `kunci-cli` as pnpm lays it out, without the platform's package. */
function enterProject(t: TestContext): void {
  const before = process.cwd();
  t.after(() => process.chdir(before));
  const project = temporaryDirectory(t);
  process.chdir(project);
  mkdirSync(join(STORE, "kunci-cli"), { recursive: true });
  writeFileSync(join(STORE, "kunci-cli/package.json"), "{}");
  symlinkSync(join(project, STORE, "kunci-cli"), "node_modules/kunci-cli");
  setVariables(t, { KUNCI_BIN: "", PATH: join(project, "path") });
}

async function assertStartsNewProgramIn(directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, "kunci"), `#!/bin/sh\necho ${directory} >&2`, { mode: 0o755 });
  await assert.rejects(TestServer.start(), new RegExp(`it ended with 0: ${directory};`));
}

test("the package overrides the PATH, and KUNCI_BIN overrides both", async (t) => {
  enterProject(t);
  await assertStartsNewProgramIn("path");
  await assertStartsNewProgramIn(join(STORE, `kunci-cli-${process.platform}-${process.arch}/bin`));
  process.env.KUNCI_BIN = "named/kunci";
  await assertStartsNewProgramIn("named");
});

test("without a program the error names the package", async (t) => {
  enterProject(t);
  await assert.rejects(TestServer.start(), /ENOENT.*install kunci-cli with its optional dependencies/);
});
