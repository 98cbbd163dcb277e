// The values in the line of an answer. Only those that are asked for are read: a later version may have more.

import { isUtf8 } from "node:buffer";
import { isToken } from "../validate.js";
import { BadAnswer } from "./lines.js";

/** The `name=value` fields of a line. */
export class Fields {
  readonly #line: string;

  constructor(line: string) {
    this.#line = line;
  }

  text(name: string): string {
    return this.textIf(name) ?? malformed(name);
  }

  textIf(name: string): string | undefined {
    const raw = this.#raw(name);
    return raw === undefined ? undefined : decode(name, raw);
  }

  /** Reads UTF-8 in base64url without padding. */
  base64If(name: string): string | undefined {
    const raw = this.#raw(name);
    if (raw === undefined) return undefined;
    // Node skips what it can't decode.
    const bytes = Buffer.from(raw, "base64url");
    return bytes.toString("base64url") === raw && isUtf8(bytes) ? bytes.toString() : malformed(name);
  }

  number(name: string): number {
    return this.numberIf(name) ?? malformed(name);
  }

  numberIf(name: string): number | undefined {
    const raw = this.#raw(name);
    return raw === undefined ? undefined : wholeNumber(name, raw);
  }

  token(): number {
    return this.tokenIf("token") ?? malformed("token");
  }

  tokenIf(name: string): number | undefined {
    const token = this.numberIf(name);
    return token === undefined || isToken(token) ? token : malformed(name);
  }

  /** A list that is left out is empty. */
  list(name: string): string[] {
    return (this.#raw(name)?.split(",") ?? []).map((raw) => decode(name, raw));
  }

  flag(name: string): boolean {
    return this.#raw(name) === "true";
  }

  /** Keys and values have their spaces and `=` coded, so this search can't end within one. */
  #raw(name: string): string | undefined {
    const prefix = ` ${name}=`;
    const at = this.#line.indexOf(prefix);
    return at < 0 ? undefined : wordAt(this.#line, at + prefix.length);
  }
}

/** Returns the text from `start` to the next space, or to the end of the line. */
export function wordAt(line: string, start: number): string {
  const end = line.indexOf(" ", start);
  return line.slice(start, end < 0 ? undefined : end);
}

export function decode(name: string, raw: string): string {
  try {
    return raw.includes("%") ? decodeURIComponent(raw) : raw;
  } catch {
    return malformed(name);
  }
}

export function wholeNumber(name: string, raw: string): number {
  const isNumber = /^(?:0|[1-9]\d*)$/.test(raw) && (raw.length < 20 || BigInt(raw) < 2n ** 64n);
  return isNumber ? Number(raw) : malformed(name);
}

export function malformed(name: string): never {
  throw new BadAnswer(`its ${name} is missing or malformed`);
}
