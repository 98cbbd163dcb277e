import { expect, test, vi } from "vitest";

if (process.env.FAKE_BEFORE_IMPORT) vi.useFakeTimers();
const { default: lockUnderFakeTimers } = await import("./under-fake-timers.cjs");

test.each(["worker", "loop"])("a lock works under fake timers (%s)", (renewOn) => {
  vi.useFakeTimers();
  return lockUnderFakeTimers(renewOn, vi.advanceTimersByTime, expect);
});
