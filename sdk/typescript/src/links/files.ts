// Reads the files with certificates and access tokens.
//
// The reads are synchronous: they are small and rare, and a connection that a renewal needs must not wait in
// the thread pool behind the program's own work.

import { readFileSync, statSync } from "node:fs";
import { invalid, messageOf } from "../errors.js";

/** This has room for a system's whole list of authorities. */
const FILE_BYTES_MAX = 4 * 1024 * 1024;

export interface NamedFile {
  readonly path: string;
  /** For messages: the path, and the variable that it came from. */
  readonly shown: string;
}

/** Returns the text without byte order marks. */
export function readSmallFile(what: string, file: NamedFile): string {
  const bytes = readBytes(what, file);
  // With or without a byte order mark, the second unit is a character of ASCII.
  if ((bytes[2] === 0) !== (bytes[3] === 0))
    throw invalid(`${what} in ${file.shown} is UTF-16: save the file as UTF-8`);
  return bytes.toString().replaceAll("\ufeff", "");
}

function readBytes(what: string, { path, shown }: NamedFile): Buffer {
  try {
    const stats = statSync(path);
    // A pipe or a device could block the event loop, and can't be read again.
    if (stats.isFile() && stats.size <= FILE_BYTES_MAX) return readFileSync(path);
  } catch (error) {
    throw invalid(`read ${what} in ${shown}: ${messageOf(error)}`);
  }
  throw invalid(`read ${what} in ${shown}: expected a regular file of at most 4 MiB`);
}
