// Holds a client's access token, and reads its file again for a newer one. No message contains the token.

import { invalid, messageOf, warn } from "../errors.js";
import { type NamedFile, readSmallFile } from "./files.js";

export interface AccessTokenSource {
  readonly accessToken: string | undefined;
  readonly accessTokenFile: NamedFile | undefined;
}

export class AccessToken {
  readonly #file: NamedFile | undefined;
  #current: string | undefined;
  #hasWarned = false;

  constructor({ accessToken, accessTokenFile }: AccessTokenSource) {
    this.#file = accessTokenFile;
    if (accessTokenFile !== undefined) this.#current = read(accessTokenFile);
    else if (accessToken !== undefined) this.#current = checkAccessToken("the access token", accessToken);
  }

  get current(): string | undefined {
    return this.#current;
  }

  /** Reads the file again, and returns whether it has another token than the one that a node refused. */
  hasReplaced(refused: string | undefined): boolean {
    if (this.#file === undefined) return false;
    try {
      this.#current = read(this.#file);
      this.#hasWarned = false;
    } catch (error) {
      if (!this.#hasWarned) warn(`the access token was refused, and there is no newer one: ${messageOf(error)}`);
      this.#hasWarned = true;
    }
    return this.#current !== refused;
  }
}

function read(file: NamedFile): string {
  return checkAccessToken(`the access token in ${file.shown}`, readSmallFile("the access token", file));
}

/** The bounds keep a file that was named by mistake from being sent to a server. */
export function checkAccessToken(what: string, text: string): string {
  // `null` or `false` would otherwise be shown as that word.
  if (typeof text !== "string" && !Buffer.isBuffer(text)) throw invalid(`${what} is no string: expected its text`);
  const token = String(text).trim();
  if (/^[!-~]{1,1024}$/.test(token)) return token;
  throw invalid(`${what} is malformed: expected a single word, as \`kunci access token new\` prints it`);
}
