// Makes a TCP connection to the first of a name's addresses that answers.
//
// Node's `autoSelectFamily` gives a try up when it starts the next, so it would never reach a slow address
// that stands before a dead one.

import { lookup } from "node:dns/promises";
import { connect, isIPv6, type Socket } from "node:net";
import type { Cancellation } from "../cancellation.js";
import { TimeLimit, Timer } from "../timers.js";
import type { Address } from "./endpoints.js";

/** A resolver usually repeats an unanswered question after 5 s. */
const LOOKUP_WITHIN_MS = 10_000;
const CONNECT_WITHIN_MS = 1_000;
/** The next address is tried after this time, or sooner if not all would get their turn. */
const NEXT_AFTER_MS = 250;

export async function dial({ host, port }: Address, cancellation: Cancellation): Promise<Socket> {
  const within = async <T>(ms: number, missing: string, work: Promise<T>): Promise<T> => {
    const limit = new TimeLimit(ms, () => cancellation.cancel(new Error(`${missing} within ${ms} ms`)));
    try {
      return await work;
    } finally {
      limit.clear();
    }
  };
  const lookingUp = cancellation.wait<{ address: string }[]>((resolve, reject) => {
    lookup(host, { all: true }).then(resolve, reject);
  });
  const found = await within(LOOKUP_WITHIN_MS, "no address for its name", lookingUp);
  const ips = familiesInTurn(found.map(({ address }) => address));
  return within(CONNECT_WITHIN_MS, "no connection", firstToAnswer(ips, port, cancellation));
}

export async function firstToAnswer(ips: string[], port: number, cancellation: Cancellation): Promise<Socket> {
  const sockets: Socket[] = [];
  let failures = 0;
  let timer: Timer | undefined;
  let first: Socket | undefined;
  let isOver = false;
  try {
    first = await cancellation.wait<Socket>(function tryNext(resolve, reject) {
      const host = ips[sockets.length];
      if (isOver || host === undefined) return;
      timer?.clear();
      timer = new Timer(Math.min(NEXT_AFTER_MS, CONNECT_WITHIN_MS / ips.length), () => tryNext(resolve, reject));
      const socket = connect({ host, port, noDelay: true }).unref();
      sockets.push(socket);
      socket.on("connect", () => resolve(socket));
      socket.on("error", (error) => (++failures === ips.length ? reject(error) : tryNext(resolve, reject)));
    });
    return first;
  } finally {
    isOver = true;
    timer?.clear();
    for (const socket of sockets) if (socket !== first) socket.destroy();
  }
}

/** Orders IPv6 and IPv4 in turn, and begins with the family that the resolver prefers. */
export function familiesInTurn(ips: string[]): string[] {
  const preferred = ips.filter((ip) => isIPv6(ip) === isIPv6(ips[0] ?? ""));
  const others = ips.filter((ip) => !preferred.includes(ip));
  return ips.flatMap((_, index) => [preferred[index], others[index]]).filter((ip) => ip !== undefined);
}
