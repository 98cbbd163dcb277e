// Locks in tests of jest and vitest whose timers are fake. The package's own tests have node:test's mock timers.

import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";

const JEST = { rootDir: "programs", testMatch: ["**/jest.spec.cjs"], transform: {}, testTimeout: 120_000 };

for (const isEarly of [false, true]) {
  const when = isEarly ? "before" : "after";

  test(`a lock works under jest's fake timers, which are set ${when} the import`, async () => {
    const config = JSON.stringify({ ...JEST, fakeTimers: { enableGlobally: isEarly } });
    await promisify(execFile)("node_modules/.bin/jest", ["--config", config]);
  });

  test(`a lock works under vitest's fake timers, which are set ${when} the import`, async () => {
    const env = { ...process.env, FAKE_BEFORE_IMPORT: isEarly ? "1" : "" };
    await promisify(execFile)("vitest", ["run", "--testTimeout=120000", "programs/vitest.spec.js"], { env });
  });
}
