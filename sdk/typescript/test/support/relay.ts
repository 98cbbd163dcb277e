// Passes lines between a client and a real server, so that a test can see them and drop some.

import { connect, createServer, type Socket } from "node:net";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";
import { connectFor, listen } from "./fake-node.js";

/** Returns whether to drop a line of either side. It may answer the sender itself. */
type Filter = (line: string, sender: Socket) => boolean;

/** Answers a release or a list in place of the server. It is for a filter that drops the request. */
export function refuse(line: string, sender: Socket): true {
  const [op, resource, ...rest] = line.split(" ");
  sender.write(`E ${op === "R" ? `R ${resource}` : op} code=forbidden applied=no at=1.0 ${rest.at(-1)}\n`);
  return true;
}

export async function relay(t: TestContext, server: { endpoint: string }, drops: Filter = () => false) {
  const requests: string[] = [];
  const pass = (from: Socket, to: Socket, seen?: string[]) => {
    from.on("close", () => to.destroy());
    const lines = createInterface(from).on("error", () => from.destroy());
    lines.on("line", (line) => {
      seen?.push(line);
      if (!drops(line, from)) to.write(`${line}\n`);
    });
  };
  const { endpoint } = await listen(
    t,
    createServer((client) => {
      const node = connectTo(server);
      pass(client, node, requests);
      pass(node, client);
    }),
  );
  return {
    endpoint,
    sent: (op: string) => requests.filter((line) => line.startsWith(`${op} `)),
    client: connectFor(t, endpoint),
  };
}

/** Sends one line as another program would, and returns its answer. */
export async function ask(server: { endpoint: string }, request: string): Promise<string> {
  const socket = connectTo(server);
  socket.write(`H 3\n${request} #1\n`);
  try {
    for await (const line of createInterface(socket)) if (line.endsWith(" #1")) return line;
    throw new Error(`the server has closed the connection without an answer to ${request}`);
  } finally {
    socket.destroy();
  }
}

export function connectTo({ endpoint }: { endpoint: string }): Socket {
  const { hostname, port } = new URL(`tcp://${endpoint}`);
  return connect({ host: hostname, port: Number(port), noDelay: true });
}
