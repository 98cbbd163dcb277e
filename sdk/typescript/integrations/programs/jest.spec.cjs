const lockUnderFakeTimers = require("./under-fake-timers.cjs");

test.each(["worker", "loop"])("a lock works under fake timers (%s)", (renewOn) => {
  jest.useFakeTimers();
  return lockUnderFakeTimers(renewOn, jest.advanceTimersByTime, expect);
});
