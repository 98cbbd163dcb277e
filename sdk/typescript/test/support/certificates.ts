// Certificates for a test, made by the product.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { KUNCI, temporaryDirectory } from "./helpers.js";

/** Returns the directory, which also has `client-report.pem` and its key, and the TLS options of the node. */
export function certificates(t: TestContext, host: string) {
  const directory = temporaryDirectory(t);
  for (const command of ["cert ca", `cert node 1 --host ${host}`, "cert client report"]) {
    execFileSync(KUNCI, command.split(" "), { cwd: directory, stdio: "pipe" });
  }
  const read = (name: string) => readFileSync(join(directory, name));
  const node = { ca: read("ca.pem"), cert: read("node-1.pem"), key: read("node-1.key"), ALPNProtocols: ["kunci/1"] };
  return { directory, ca: join(directory, "ca.pem"), node };
}
