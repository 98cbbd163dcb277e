// The README's install commands, outside the checkout.

import assert from "node:assert/strict";
import { exec } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { TestServer } from "../src/testing.js";
import { OUT, PROJECT, REPO, runNode, temporaryDirectory } from "./support/helpers.js";
import { codeBlocks } from "./support/readme.js";

const BOTH_WAYS = `
  const assert = require("node:assert/strict");
  const { Client } = require("kunci-client");
  (async () => {
    for (const name of ["kunci-client", "kunci-client/testing"]) {
      const imported = await import(name);
      for (const [key, value] of Object.entries(require(name))) assert.equal(imported[key], value, key);
    }
    const client = await Client.connect();
    const watch = await client.watch("r");
    await client.with("r", {}, async () => console.log((await client.list("r")).locks.length));
    for await (const { kind } of watch) return console.log(kind);
  })();`;

/**
 * npm clones a repository twice with its whole history, which is slow. So only `integrations.sh` names the real one,
 * and the default has one commit with the package's files from the working tree.
 */
async function repository(t: TestContext): Promise<string> {
  if (process.env.REPO_UNDER_TEST) return process.env.REPO_UNDER_TEST;
  const directory = temporaryDirectory(t);
  const script = `
    git init -q "$DIRECTORY" && export GIT_DIR="$DIRECTORY/.git" GIT_WORK_TREE=. &&
    git add .gitignore package.json README.md LICENSE-* sdk/typescript &&
    git -c user.name=test -c user.email=test@localhost commit -qm package`;
  await promisify(exec)(script, { cwd: REPO, env: { PATH: process.env.PATH, DIRECTORY: directory } });
  return directory;
}

for (const origin of ["git+file:", ".tgz"]) {
  test(`the package from ${origin} runs the first example, and gives import and require the same classes`, async (t) => {
    const command = codeBlocks("sh").find(({ source }) => source.includes(origin));
    assert.ok(command);
    const cwd = temporaryDirectory(t);
    writeFileSync(join(cwd, "package.json"), "{}");
    const quiet = { npm_config_prefer_offline: "true", npm_config_audit: "false", npm_config_update_notifier: "false" };
    const line = command.source.replace(/\/path\/to\/kunci$/m, '"$REPO"').replace("/path/to", '"$OUT"/dist');
    const paths = origin === ".tgz" ? { OUT } : { REPO: await repository(t) };
    await promisify(exec)(line, { cwd, env: { ...process.env, ...quiet, ...paths } });
    const filesIn = (project: string) => readdirSync(join(project, "node_modules/kunci-client")).sort();
    assert.deepEqual(filesIn(cwd), filesIn(PROJECT));

    const { endpoint } = await TestServer.forTest(t);
    writeFileSync(join(cwd, "first.mjs"), codeBlocks("js", "ts")[0]?.source ?? "");
    assert.match((await runNode(["first.mjs"], { endpoint, cwd })).stdout, /^ship under token \d+$/m);
    writeFileSync(join(cwd, "both.cjs"), BOTH_WAYS);
    assert.equal((await runNode(["both.cjs"], { endpoint, cwd })).stdout, "1\ngranted\n");
  });
}

test("a minified bundle starts its thread and takes a lock, far from the package", async (t) => {
  const cwd = temporaryDirectory(t);
  writeFileSync(join(PROJECT, "first.mjs"), codeBlocks("js")[0]?.source ?? "");
  const esbuild = "../node_modules/.bin/esbuild first.mjs --bundle --platform=node --format=esm --minify";
  writeFileSync(join(cwd, "bundle.mjs"), (await promisify(exec)(esbuild, { cwd: PROJECT })).stdout);
  const { endpoint } = await TestServer.forTest(t);
  assert.match((await runNode(["bundle.mjs"], { endpoint, cwd })).stdout, /^ship under token \d+$/m);
});

test("the package.json at the repository's root describes the same package", () => {
  const read = (directory: string) => JSON.parse(readFileSync(join(REPO, directory, "package.json"), "utf8"));
  const [root, own] = [read("."), read("sdk/typescript")];
  const differing = Object.keys(own).filter((key) => JSON.stringify(own[key]) !== JSON.stringify(root[key]));
  assert.deepEqual(differing, ["description", "keywords", "type", "scripts", "devDependencies"]);
  assert.deepEqual(root.devDependencies, { typescript: own.devDependencies.typescript });
});
