// Splits received bytes into lines of text, within the protocol's limit on their length.

import { isUtf8 } from "node:buffer";

export const LINE_BYTES_MAX = 4_096;
export const POOL_LINE_BYTES_MAX = 65_536;
/** A grant may name all members of a pool. */
export const ANSWER_BYTES_MAX: number = POOL_LINE_BYTES_MAX + LINE_BYTES_MAX;
const LF = 0x0a;
const CR = 0x0d;
const EMPTY: Buffer = Buffer.alloc(0);

/** An answer that ends its connection. The message never repeats the line, which may have a lease id in it. */
export class BadAnswer extends Error {
  constructor(fault: string) {
    super(`an answer can't be read: ${fault}; check that the address is a kunci server`);
  }
}

export class Lines {
  #rest = EMPTY;

  /** Returns the lines that `received` completes, without their ends. */
  take(received: Buffer): string[] {
    const bytes = this.#rest.length === 0 ? received : Buffer.concat([this.#rest, received]);
    const lines: string[] = [];
    let start = 0;
    for (let end = bytes.indexOf(LF); end >= 0; end = bytes.indexOf(LF, start)) {
      lines.push(bytes.toString("utf8", start, endOfText(bytes, start, end)));
      start = end + 1;
    }
    endOfText(bytes, start, bytes.length);
    const isWhole = start === bytes.length;
    if (!isUtf8(isWhole ? bytes : bytes.subarray(0, start))) throw new BadAnswer("it isn't UTF-8");
    this.#rest = isWhole ? EMPTY : bytes.subarray(start);
    return lines;
  }
}

/** Returns where a line ends without its `\r`, or throws if it is too long. */
function endOfText(bytes: Buffer, start: number, end: number): number {
  const textEnd = bytes[end - 1] === CR ? end - 1 : end;
  if (textEnd - start > ANSWER_BYTES_MAX) throw new BadAnswer(`it is longer than ${ANSWER_BYTES_MAX} bytes`);
  return textEnd;
}
