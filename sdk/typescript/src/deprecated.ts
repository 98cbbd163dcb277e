// Options for programs of earlier releases.

import { checkMs } from "./validate.js";

export interface DeprecatedClientOptions {
  /**
   * The retry timeout, in milliseconds.
   *
   * @deprecated Use `retryTimeoutMs`, which overrides it.
   */
  readonly patienceMs?: number | undefined;
  /** Releases a function's lock at once, even if the function returns an open stream. The default is `false`. */
  readonly alwaysRelease?: boolean | undefined;
}

/** @internal */
export const DEPRECATED_CLIENT_NAMES = { patienceMs: true, alwaysRelease: true } as const;

/** @internal */
export function deprecatedRetryTimeoutMs({ patienceMs }: DeprecatedClientOptions): number | undefined {
  return patienceMs == null ? undefined : checkMs("patienceMs", patienceMs);
}
