// Programs that real bundlers have packed. Each runs far from the package, and blocks its loop for longer than its TTL.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { TestServer } from "kunci-client/testing";

const run = promisify(execFile);
const ENTRY = "./programs/blocking.js";

interface Bundle {
  readonly format: "esm" | "cjs";
  readonly isMinified: boolean;
  readonly directory: string;
  readonly file: string;
}

/** Each command writes the bundle. Vite bundles with rollup. */
const COMMANDS: Record<string, (bundle: Bundle) => string[]> = {
  esbuild: ({ format, isMinified, directory, file }) => [
    ...`esbuild ${ENTRY} --bundle --platform=node --format=${format} --minify=${isMinified}`.split(" "),
    `--outfile=${join(directory, file)}`,
  ],
  webpack: (bundle) => ["node", "programs/webpack.js", ENTRY, JSON.stringify(bundle)],
  vite: (bundle) => ["node", "programs/vite.js", ENTRY, JSON.stringify(bundle)],
};

describe("a lock outlasts execFileSync in a bundle", { concurrency: 4 }, () => {
  for (const [bundler, command] of Object.entries(COMMANDS)) {
    for (const format of ["esm", "cjs"] as const) {
      for (const isMinified of [false, true]) {
        test(`${bundler}, ${format}${isMinified ? ", minified" : ""}`, async (t) => {
          const directory = mkdtempSync(join(tmpdir(), "kunci-bundle-"));
          t.after(() => rmSync(directory, { recursive: true }));
          const file = format === "esm" ? "bundle.mjs" : "bundle.cjs";
          const [program = "", ...args] = command({ format, isMinified, directory, file });
          await run(program, args);
          const env = { ...process.env, KUNCI_ENDPOINTS: (await TestServer.forTest(t)).endpoint };
          assert.equal((await run(process.execPath, [file], { cwd: directory, env })).stdout, "kept\n");
        });
      }
    }
  }
});
