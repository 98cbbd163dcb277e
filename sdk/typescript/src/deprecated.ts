// Names of earlier releases.

import { checkMs } from "./validate.js";

export interface DeprecatedClientOptions {
  /**
   * The retry timeout, in milliseconds.
   *
   * @deprecated Use `retryTimeoutMs`, which overrides it.
   */
  readonly patienceMs?: number | undefined;
}

/** @internal */
export const DEPRECATED_CLIENT_NAMES = { patienceMs: true } as const;

/** @internal */
export function deprecatedRetryTimeoutMs({ patienceMs }: DeprecatedClientOptions): number | undefined {
  return patienceMs == null ? undefined : checkMs("patienceMs", patienceMs);
}
