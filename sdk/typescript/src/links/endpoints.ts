// Parses the addresses of nodes.

import { isIPv6 } from "node:net";
import { invalid } from "../errors.js";

export interface Address {
  /** `host:port`, as it was given. */
  readonly text: string;
  /** A name or an IP address, without brackets. */
  readonly host: string;
  readonly port: number;
}

const EXPECTED = "expected host:port, such as 127.0.0.1:7400";

/** Returns the distinct addresses of a list. */
export function parseEndpoints(endpoints: string | readonly string[], hasTls: boolean): Address[] {
  const texts = new Set(
    String(endpoints)
      .split(",")
      .map((text) => withoutScheme(text.trim(), hasTls)),
  );
  // A list that a script made often ends in a comma.
  texts.delete("");
  if (texts.size === 0) throw invalid(`the endpoints have no address: ${EXPECTED}`);
  return [...texts].map((text) => {
    // A URL may have a password in it, so it isn't repeated.
    if (/:\/\/|@/.test(text))
      throw invalid(`an endpoint is a URL, and this client speaks no HTTP for locks: ${EXPECTED}`);
    const address = parseAddress(text);
    if (!address) throw invalid(`${JSON.stringify(text)} isn't an address: ${EXPECTED}`);
    return address;
  });
}

function withoutScheme(text: string, hasTls: boolean): string {
  const [, secure, address] = /^http(s)?:\/\/([^/@?#]+)\/?$/i.exec(text) ?? [];
  if (secure && !hasTls) throw invalid("https:// needs TLS: name the cluster's authority with the option ca");
  return address ?? text.replace(/\/$/, "");
}

export function parseAddress(text: string): Address | undefined {
  const [, ipv6, name, digits] = /^(?:\[(.+)\]|([\w.-]{1,253})):(\d{1,5})$/.exec(text) ?? [];
  const host = ipv6 && isIPv6(ipv6) ? ipv6 : name;
  const port = Number(digits);
  return host && port >= 1 && port <= 65_535 ? { text, host, port } : undefined;
}
