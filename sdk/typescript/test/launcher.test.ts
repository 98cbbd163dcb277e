// What the command `kunci` of the npm package passes on. tests/root/packages installs the real packages, and sends signals.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { REPO, temporaryDirectory } from "./support/helpers.js";

const onLinux = { skip: process.platform !== "linux" };
const PATH = dirname(process.execPath);
const VARIABLES = {
  PATH,
  "spring.profiles.active": "prod",
  "INPUT_DRY-RUN": "",
  "-i": "a=b",
  "1 größe's": "'\"\\c $HOME $(exit) `exit` # *\n\n",
  "BASH_FUNC_greet%%": "() { echo hello\n}",
  IFS: ":",
  OPTIND: "7",
};

/** Installs the launcher with another program in place of kunci, and returns the launcher's path. */
function install(t: TestContext, program: string, directory = "project"): string {
  const root = join(temporaryDirectory(t), directory, "node_modules/kunci-cli");
  cpSync(join(REPO, "packaging/npm"), join(root, "bin"), { recursive: true });
  writeFileSync(join(root, "package.json"), "{}");
  cpSync(program, `${root}-${process.platform}-${process.arch}/bin/kunci`, { dereference: true });
  return join(root, "bin/kunci.bin");
}

for (const [shell, directory] of [
  ["/bin/sh", "project"],
  ["/bin/sh", "label=Zoë's project"],
  ["/bin/bash", "project"],
] as const) {
  test(`the program gets every variable, whatever its name (${shell} in ${directory})`, onLinux, (t) => {
    const launcher = install(t, "/usr/bin/env", directory);
    const { stdout, stderr } = spawnSync(shell, [launcher, "-0"], { env: VARIABLES, encoding: "utf8" });
    const found = stdout.split("\0").filter((entry) => entry && !/^(_|SHLVL|PWD)=/.test(entry));
    const expected = Object.entries(VARIABLES).map((entry) => entry.join("="));
    assert.deepEqual([found.sort(), stderr], [expected.sort(), ""]);
  });
}

test("the program has the launcher's process id, arguments, descriptors and exit code", onLinux, (t) => {
  const args = [install(t, "/bin/sh"), "-c", 'read a; echo "$a"; echo $$ >&3; printf "<%s>" "$@" >&4; exit 42'];
  for (const env of [{ PATH }, VARIABLES]) {
    const options = { env, input: "input\n", stdio: Array(5).fill("pipe"), encoding: "utf8" } as const;
    const { output, pid, status } = spawnSync("/bin/sh", [...args, "-", "", "a=b  *"], options);
    assert.deepEqual([...output.slice(1), status], ["input\n", "", `${pid}\n`, "<><a=b  *>", 42]);
  }
});
