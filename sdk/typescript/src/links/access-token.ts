// Holds a client's access token, and reads its file again for a newer one. No message contains the token.

import { invalid, messageOf, warn } from "../errors.js";
import { detailOf, type Refusal } from "../wire/refusal.js";
import { type NamedFile, readSmallFile } from "./files.js";

export interface AccessTokenSource {
  readonly accessToken: string | undefined;
  readonly accessTokenFile: NamedFile | undefined;
  /** Whether a `kunci exec` or `kunci elect` around this program has a token, and hasn't passed it on. */
  readonly isTokenWithheld?: boolean;
}

const REFUSED =
  "the node refused this client's access token, which is wrong, revoked or expired: " +
  "`kunci access token new` makes a new one";
const WITHHELD =
  "the `kunci exec` or `kunci elect` around this program keeps its access token to itself: give it --pass-access-token";

export class AccessToken {
  readonly #file: NamedFile | undefined;
  readonly #isWithheld: boolean;
  #current: string | undefined;
  #hasWarned = false;

  constructor({ accessToken, accessTokenFile, isTokenWithheld = false }: AccessTokenSource) {
    this.#isWithheld = isTokenWithheld;
    this.#file = accessTokenFile;
    this.#current = accessTokenFile === undefined ? accessToken : read(accessTokenFile);
  }

  get current(): string | undefined {
    return this.#current;
  }

  /** Adds the cause to a refusal. A node gives a caller with a bad token the same answer as one without any. */
  explained(refusal: Refusal): Refusal {
    if (refusal.code !== "unauthenticated") return refusal;
    if (this.#current) return { ...refusal, detail: REFUSED };
    return this.#isWithheld ? { ...refusal, detail: `${detailOf(refusal)}; ${WITHHELD}` } : refusal;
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
