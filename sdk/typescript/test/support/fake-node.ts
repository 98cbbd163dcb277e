// A node that a test scripts, for what the real one never does.

import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";
import { Server as TlsServer } from "node:tls";
import { Client, type ClientOptions } from "../../src/index.js";

export const LEASE_ID = "G1GPxVcMJ92LkGzjRBtnGQ";
export const GRANT = `token=7 lease=${LEASE_ID} ttl_ms=30000 req=q`;

export interface Heard {
  readonly op: string;
  readonly line: string;
  readonly tag: string;
  readonly socket: Socket;
  answer(result: string, fields?: string): void;
}

/** What the node does, by the letter of the operation. */
export type Script = Record<string, (heard: Heard) => unknown>;

const USUAL: Script = {
  H: ({ answer }) => answer("W", "version=3 cluster=c1"),
  P: ({ answer }) => answer("P"),
  A: ({ answer }) => answer("A", GRANT),
  N: ({ answer }) => answer("N", "ttl_ms=30000"),
  R: ({ answer }) => answer("R"),
  C: ({ answer }) => answer("C"),
  Q: ({ answer }) => answer("Q", "held=false queue=0"),
};

export async function fakeNode(t: TestContext, script: Script = {}, server: Server = createServer()) {
  const all: Heard[] = [];
  server.on(server instanceof TlsServer ? "secureConnection" : "connection", (socket: Socket) => {
    const lines = createInterface(socket).on("error", () => socket.destroy());
    lines.on("line", (line) => {
      const [op = "", ...rest] = line.split(" ");
      const [subject, tag] = ["HPB".includes(op) ? op : `${op} ${rest[0]}`, rest.at(-1) ?? ""];
      const answer = (result: string, fields = "note=") =>
        socket.write(`${result} ${subject} ${fields} at=1.0 ${tag}\n`);
      const heard = { op, line, tag, socket, answer };
      all.push(heard);
      (script[op] ?? USUAL[op])?.(heard);
    });
  });
  const { endpoint, sockets } = await listen(t, server);
  return {
    endpoint,
    sockets,
    heard: (op: string) => all.filter((heard) => heard.op === op),
    client: connectFor(t, endpoint),
  };
}

/** Returns a function that connects a client, which lives until the test ends. */
export function connectFor(t: TestContext, endpoint: string) {
  return async (options: ClientOptions = {}) => {
    const client = await Client.connect({ endpoints: endpoint, ...options });
    t.after(() => Client.coreOf(client).destroy());
    return client;
  };
}

/** Listens on loopback until the test ends. */
export async function listen(t: TestContext, server: Server) {
  const sockets = new Set<Socket>();
  const track = (socket: Socket) => {
    sockets.add(socket.setNoDelay());
    socket.on("close", () => sockets.delete(socket)).on("error", () => socket.destroy());
  };
  await once(server.on("connection", track).on("secureConnection", track).listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return { endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`, sockets };
}
