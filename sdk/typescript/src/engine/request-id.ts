// Request ids and the secrets of sessions: 128 random bits.

import { randomFillSync } from "node:crypto";

const REQUEST_ID_BYTES = 16;

/** One call into the system's generator serves many requests. */
const randomPool = Buffer.alloc(256 * REQUEST_ID_BYTES);
let randomAt = 0;

export function randomRequestId(): string {
  if (randomAt === 0) randomFillSync(randomPool);
  const id = randomPool.toString("base64url", randomAt, randomAt + REQUEST_ID_BYTES);
  randomAt = (randomAt + REQUEST_ID_BYTES) % randomPool.length;
  return id;
}
