// Bounds on real time hold only on a quiet machine, so they are checked only with KUNCI_CHECK_LATENCY=1.

export const CHECKS_LATENCY = process.env["KUNCI_CHECK_LATENCY"] === "1";

/** What hasn't happened after so long won't happen, however busy the machine is. */
const HANGS_AFTER_MS = 30_000;

/** The timeout for something that should happen within `ms`. */
export function within(ms: number): number {
  return CHECKS_LATENCY ? ms : Math.max(ms, HANGS_AFTER_MS);
}
