// Certificates for a test, made by the product.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { KUNCI, temporaryFolder } from "./helpers.js";

/** Returns the directory, which also has `client-report.pem` and its key, and the TLS options of the node. */
export function certificates(t: TestContext, host: string) {
  const folder = temporaryFolder(t);
  for (const command of ["cert ca", `cert node 1 --host ${host}`, "cert client report"]) {
    execFileSync(KUNCI, command.split(" "), { cwd: folder, stdio: "pipe" });
  }
  const read = (name: string) => readFileSync(join(folder, name));
  const node = { ca: read("ca.pem"), cert: read("node-1.pem"), key: read("node-1.key"), ALPNProtocols: ["kunci/1"] };
  return { folder, ca: join(folder, "ca.pem"), node };
}
