// Another Node process, which lives until its test ends.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";

export function startProgram(t: TestContext, { endpoint }: { endpoint: string }, ...args: string[]) {
  const env = { ...process.env, KUNCI_ENDPOINTS: endpoint };
  const child = spawn(process.execPath, args, { env, stdio: ["pipe", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  return { child, lines: createInterface(child.stdout)[Symbol.asyncIterator]() };
}
