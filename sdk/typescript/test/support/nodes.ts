// Real nodes, for what the test server lacks: TLS, and a cluster.

import { execFile, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import { certificates } from "./certificates.js";
import { KUNCI, until } from "./helpers.js";

/** Starts a node that has no cluster yet. */
async function startNode(t: TestContext, flags: string[] = [], cwd?: string) {
  const data = mkdtempSync(join(tmpdir(), "kunci-typescript-"));
  const command = "server --wait-for-cluster --listen 127.0.0.1:0 --peer 127.0.0.1:0".split(" ");
  const child = spawn(KUNCI, [...command, "--data", data, ...flags], { cwd });
  const exited = once(child, "exit");
  const kill = () => Promise.all([child.kill("SIGKILL"), exited]);
  t.after(() => kill().then(() => rmSync(data, { recursive: true })));
  let log = "";
  child.stderr.on("data", (text) => {
    log += text;
  });
  const addresses = () => /clients on ([\d.:]+).*members at ([\d.:]+),/.exec(log);
  await until(() => addresses() || child.exitCode !== null);
  const [, endpoint, peer] = addresses() ?? [];
  if (!endpoint || !peer) throw new Error(`the node didn't start: ${log}`);
  return { endpoint, peer, kill };
}

export function commandLine(env: Record<string, string>, cwd?: string) {
  return async (words: string, ...more: string[]) =>
    (await promisify(execFile)(KUNCI, [...words.split(" "), ...more], { env, cwd })).stdout;
}

/** Forms a cluster of three voters, and returns its leader and the others. */
export async function startCluster(t: TestContext) {
  const nodes = await Promise.all([startNode(t), startNode(t), startNode(t)]);
  const kunci = commandLine({ KUNCI_ENDPOINTS: nodes[0].endpoint });
  await kunci("cluster init --open");
  for (const { peer } of nodes.slice(1)) await kunci("cluster add", peer);
  const leader = nodes[JSON.parse(await kunci("cluster status --json")).leader - 1] ?? nodes[0];
  return { leader, others: nodes.filter((node) => node !== leader) };
}

/** Starts a node that demands TLS, a client certificate and a token. `variables` are those of the caller `job`. */
export async function startSecuredNode(t: TestContext) {
  const { directory, ca } = certificates(t, "127.0.0.1");
  writeFileSync(join(directory, "node.token"), randomBytes(32).toString("hex"), { mode: 0o600 });
  const tls = "--tls-cert node-1.pem --tls-key node-1.key --client-ca ca.pem --client-cert-required";
  const { endpoint } = await startNode(t, `${tls} --node-token-file node.token`.split(" "), directory);
  const variables = {
    KUNCI_ENDPOINTS: endpoint,
    KUNCI_CA_FILE: ca,
    KUNCI_CERT_FILE: join(directory, "client-report.pem"),
    KUNCI_KEY_FILE: join(directory, "client-report.key"),
    KUNCI_ACCESS_TOKEN_FILE: join(directory, "job.token"),
  };
  const admin = commandLine({ ...variables, KUNCI_ACCESS_TOKEN_FILE: "admin.token" }, directory);
  await admin("cluster init --access-token-file node.token --admin-token-file admin.token");
  await admin("access role put jobs --rule", "lock,read prefix jobs/");
  await admin("access caller put job --role jobs");
  await admin("access token new job --file job.token");
  return { variables, admin };
}
