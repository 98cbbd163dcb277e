// The process of `kunci test-server`: its start, its control calls, and its end.

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { type IncomingMessage, request } from "node:http";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { json } from "node:stream/consumers";
import { messageOf } from "../errors.js";
import { keepAlive, TimeLimit } from "../timers.js";
import { packagedProgram } from "./program.js";
import type { TestServerOptions } from "./types.js";

/** The limit of every step. It is generous, because the machines that run tests are often overloaded. */
const STEP_WITHIN_MS = 30_000;
/** How much of the server's last output an error repeats. */
const STDERR_LENGTH_MAX = 2_000;

/** The server's first line. */
interface Greeting {
  readonly endpoint: string;
  readonly control: string;
  readonly accessToken?: string;
}

export class ServerProcess {
  readonly greeting: Greeting;
  readonly #child: ChildProcessWithoutNullStreams;

  private constructor(child: ChildProcessWithoutNullStreams, greeting: Greeting) {
    this.#child = child;
    this.greeting = greeting;
  }

  static async start(options: TestServerOptions): Promise<ServerProcess> {
    const { binary = process.env.KUNCI_BIN || packagedProgram() || "kunci", access } = options;
    const child = spawn(binary, access ? ["test-server", "--access"] : ["test-server"]);
    try {
      const greeting: Greeting = JSON.parse(await inTime("its first line", firstLine(child)));
      // A server that a test forgets doesn't hold this process, and ends with it, because its input closes.
      child.unref();
      for (const pipe of [child.stdin, child.stdout, child.stderr]) (pipe as Socket).unref();
      return new ServerProcess(child, greeting);
    } catch (cause) {
      child.kill("SIGKILL");
      const advice =
        "set KUNCI_BIN to the program kunci, or put it on the PATH, or install kunci-cli with its optional " +
        "dependencies (for Linux on x86-64 and ARM64, and macOS on ARM64)";
      throw new Error(`start \`${binary} test-server\`: ${messageOf(cause)}; ${advice}`, { cause });
    }
  }

  /** Posts `body`, or gets without one. It avoids `fetch`, which tests often replace. */
  async control<T>(name: string, body?: object): Promise<T> {
    const options = { method: body ? "POST" : "GET", headers: { "content-type": "application/json" }, agent: false };
    const call = request(`${this.greeting.control}/${name}`, options);
    try {
      const responded = new Promise<IncomingMessage>((resolve, reject) => {
        call
          .on("response", resolve)
          .on("error", reject)
          .end(body && JSON.stringify(body));
      });
      const answer = await inTime(`the test server's answer to ${name}`, responded.then(json));
      if ((await responded).statusCode === 200) return answer as T;
      throw new Error(`the test server refused ${name}: ${(answer as { detail: string }).detail}`);
    } finally {
      call.destroy();
    }
  }

  /** The server has its data in memory, so it has nothing to finish. */
  async stop(): Promise<void> {
    const exited = new Promise((resolve) => this.#child.once("exit", resolve));
    if (this.#child.kill("SIGKILL")) await inTime("the test server's end", exited);
    // The program may be a script that has started the server.
    this.#child.stdin.destroy();
  }
}

/** Waits for `work`, so that a step which hangs fails its test with a reason. */
export async function inTime<T>(what: string, work: Promise<T>): Promise<T> {
  let limit: TimeLimit | undefined;
  const over = new Promise<never>((_, reject) => {
    limit = new TimeLimit(STEP_WITHIN_MS, () =>
      reject(new Error(`timed out after ${STEP_WITHIN_MS} ms waiting for ${what}`)),
    );
  });
  try {
    return await keepAlive(Promise.race([work, over]));
  } finally {
    limit?.clear();
  }
}

function firstLine(child: ChildProcessWithoutNullStreams): Promise<string> {
  let stderr = "";
  return new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("close", (code, signal) => reject(new Error(`it ended with ${code ?? signal}: ${stderr.trim()}`)));
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      stderr = (stderr + text).slice(-STDERR_LENGTH_MAX);
    });
    createInterface(child.stdout).once("line", resolve);
  });
}
