// A real server with the fence and the database `app`, on a Unix socket: MariaDB, or the MySQL in `KUNCI_MYSQL_BIN`.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

/** Runs the server until the script's standard input closes, which happens however the test ends. */
const KEEPER = '"$@" >"$0/log" 2>&1 & read -r line; kill -KILL $!; wait; rm -rf "$0"';
const SETTINGS = ["--innodb-buffer-pool-size=16M", "--loose-innodb-log-file-size=4M", "--innodb-use-native-aio=0"];

const run = promisify(execFile);

export async function startMysqld() {
  const programs = process.env.KUNCI_MYSQL_BIN;
  const home = mkdtempSync(join(tmpdir(), "kunci-mysql-"));
  const socket = join(home, "socket");
  const mysqld = programs ? join(programs, "mysqld") : "/usr/sbin/mariadbd";
  const options = ["--no-defaults", `--datadir=${home}/data`, `--tmpdir=${home}`, ...SETTINGS];
  if (programs) await run(mysqld, [...options, "--initialize-insecure"]);
  else
    await run("mariadb-install-db", [
      ...options,
      "--auth-root-authentication-method=normal",
      "--skip-test-db",
      "--skip-name-resolve",
    ]);

  // The server ignores `--user` unless root starts it.
  options.push("--user=root", "--skip-networking", "--loose-mysqlx=0", `--socket=${socket}`);
  const keeper = spawn("sh", ["-c", KEEPER, home, mysqld, ...options], { stdio: ["pipe", "ignore", "ignore"] });
  // Node 20 runs a file's `after` only once nothing keeps the process alive.
  keeper.unref();
  (keeper.stdin as Socket).unref();

  const login = ["--no-defaults", "--user=root", "--host=localhost", "--protocol=socket", `--socket=${socket}`];
  const env = { PATH: programs || "/usr/bin" };
  const createDatabase = () =>
    run(programs ? "mysql" : "mariadb", [...login, "--execute=CREATE DATABASE app"], { env });
  const giveUpAt = performance.now() + 120_000;
  while (!(await createDatabase().catch(() => false))) {
    if (performance.now() > giveUpAt) throw new Error(`the server doesn't answer: ${readFileSync(join(home, "log"))}`);
    await sleep(200);
  }
  await run(String(process.env.KUNCI_BIN), ["fence", "mysql", "install", "--", ...login], { env });
  return { socket, stop: () => Promise.all([keeper.ref(), keeper.stdin.end(), once(keeper, "exit")]) };
}
