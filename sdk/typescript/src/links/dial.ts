// Makes a TCP connection to the first of a name's addresses that answers.
//
// Node's `autoSelectFamily` gives a try up when it starts the next, so it would never reach a slow address
// that stands before a dead one.

import { lookup } from "node:dns/promises";
import { connect, isIPv6, type Socket } from "node:net";
import { clearTimeout } from "node:timers";
import type { Cancellation } from "../cancellation.js";
import { startTimer, TimeLimit } from "../timers.js";
import type { Address } from "./endpoints.js";

const CONNECT_WITHIN_MS = 1_000;
/** The next address is tried after this time, or sooner if not all would get their turn. */
const NEXT_AFTER_MS = 250;

export async function dial({ host, port }: Address, cancellation: Cancellation): Promise<Socket> {
  const limit = new TimeLimit(CONNECT_WITHIN_MS, () => {
    cancellation.cancel(new Error(`no connection within ${CONNECT_WITHIN_MS} ms`));
  });
  try {
    const found = await cancellation.wait<{ address: string }[]>((resolve, reject) => {
      lookup(host, { all: true }).then(resolve, reject);
    });
    const ips = found.map(({ address }) => address);
    return await firstToAnswer(familiesInTurn(ips), port, cancellation);
  } finally {
    limit.clear();
  }
}

export async function firstToAnswer(ips: string[], port: number, cancellation: Cancellation): Promise<Socket> {
  const sockets: Socket[] = [];
  let failures = 0;
  let timer: NodeJS.Timeout | undefined;
  let first: Socket | undefined;
  let isOver = false;
  try {
    first = await cancellation.wait<Socket>(function tryNext(resolve, reject) {
      const host = ips[sockets.length];
      if (isOver || host === undefined) return;
      clearTimeout(timer);
      timer = startTimer(Math.min(NEXT_AFTER_MS, CONNECT_WITHIN_MS / ips.length), () => tryNext(resolve, reject));
      const socket = connect({ host, port, noDelay: true }).unref();
      sockets.push(socket);
      socket.on("connect", () => resolve(socket));
      socket.on("error", (error) => (++failures === ips.length ? reject(error) : tryNext(resolve, reject)));
    });
    return first;
  } finally {
    isOver = true;
    clearTimeout(timer);
    for (const socket of sockets) if (socket !== first) socket.destroy();
  }
}

/** Orders IPv6 and IPv4 in turn, and begins with the family that the resolver prefers. */
export function familiesInTurn(ips: string[]): string[] {
  const preferred = ips.filter((ip) => isIPv6(ip) === isIPv6(ips[0] ?? ""));
  const others = ips.filter((ip) => !preferred.includes(ip));
  return ips.flatMap((_, index) => [preferred[index], others[index]]).filter((ip) => ip !== undefined);
}
