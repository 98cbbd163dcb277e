// The rules for names and times. Callers may be JavaScript, so types are checked too. No name is rewritten.

import { invalid } from "./errors.js";

export const RESOURCE_BYTES_MAX = 256;
/** The bound of owners and request ids. */
export const LABEL_BYTES_MAX = 128;
export const RESOURCES_MAX = 16;
export const POOL_MAX = 256;
const METADATA_BYTES_MAX = 1_024;

const FAULTS = [
  [/\p{Cc}/u, "a control character"],
  // UTF-8 would turn it into U+FFFD, so that different strings would name one lock.
  [/\p{Cs}/u, "half of a surrogate pair"],
  [/^\p{White_Space}|\p{White_Space}$/u, "white space at an end"],
] as const;

export function checkResource(name: string): string {
  return checkName("the resource name", name, RESOURCE_BYTES_MAX);
}

/** Returns the names of one request, in the order of their UTF-8 as the server has them. */
export function checkResources(resources: Iterable<string>, most: number): [string, ...string[]] {
  // A string is iterable too, and would lock each of its characters.
  if (typeof resources === "string") throw invalid("the resources are one string: expected an array of names");
  if (typeof resources?.[Symbol.iterator] !== "function") {
    throw invalid(`the resources are of type ${typeof resources}: expected an array of names`);
  }
  const names = [...resources].map(checkResource);
  const [first, ...others] = names.sort((one, other) => Buffer.compare(Buffer.from(one), Buffer.from(other)));
  if (first === undefined || names.length > most) {
    throw invalid(`found ${names.length} resources: expected 1 to ${most}`);
  }
  const twice = others.find((name, index) => name === names[index]);
  if (twice) throw invalid(`found the resource ${twice} twice: name each one once`);
  return [first, ...others];
}

export function checkName(what: string, name: string, bytesMax: number): string {
  if (typeof name !== "string") throw invalid(`${what} is of type ${typeof name}: expected a string`);
  const bytes = Buffer.byteLength(name);
  if (bytes === 0 || bytes > bytesMax) throw invalid(`${what} has ${bytes} bytes: expected 1 to ${bytesMax}`);
  // Almost every name is visible ASCII, which breaks no rule.
  if (/^[!-~]+$/.test(name)) return name;
  for (const [pattern, fault] of FAULTS) {
    const at = name.search(pattern);
    if (at >= 0) throw invalid(`${what} has ${fault}, at index ${at}: remove it`);
  }
  if (name !== name.normalize("NFC")) throw invalid(`${what} isn't in NFC: call normalize() on it`);
  return name;
}

export function checkMetadata(metadata: string): string {
  return checkText("the metadata", metadata, METADATA_BYTES_MAX);
}

export function checkPrefix(prefix: string): string {
  return checkText("the prefix", prefix, RESOURCE_BYTES_MAX);
}

function checkText(what: string, text: string, bytesMax: number): string {
  if (typeof text !== "string") throw invalid(`${what} is of type ${typeof text}: expected a string`);
  const bytes = Buffer.byteLength(text);
  if (bytes > bytesMax) throw invalid(`${what} has ${bytes} bytes: expected at most ${bytesMax}`);
  const at = text.search(/\p{Cs}/u);
  if (at >= 0) throw invalid(`${what} has half of a surrogate pair, at index ${at}: remove it`);
  return text;
}

/** Returns whole milliseconds, rounded down. */
export function checkMs(what: string, ms: number): number {
  if (typeof ms === "number" && ms >= 0 && ms <= Number.MAX_SAFE_INTEGER) return Math.floor(ms);
  const found = typeof ms === "number" ? ms : `of type ${typeof ms}`;
  throw invalid(`${what} is ${found}: expected a number of milliseconds from 0 to 2^53 - 1, such as 30_000`);
}

export function isLeaseId(text: string): boolean {
  return typeof text === "string" && /^[\w-]{22}$/.test(text);
}

/** Only the server knows what a cursor means. */
export function isCursor(text: unknown): boolean {
  return typeof text === "string" && /^[!-~]{1,4096}$/.test(text);
}

/** A token that a number can't hold exactly is refused, never rounded. */
export function isToken(token: number): boolean {
  return Number.isSafeInteger(token) && token > 0;
}
