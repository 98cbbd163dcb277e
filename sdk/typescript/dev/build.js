// Compiles the package into `dist` of the working directory. It checks no types, so that an install from git is quick
// and needs only the compiler.
//
// Node gets CommonJS for both `import` and `require`, so that a program has each class once: before 20.19, Node can't
// require an ES module. Bundlers get ES modules for both, because an ESM bundle can't require Node's own modules.

import { rmSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { inline } from "./inline.js";

/** @type {typeof import("typescript")} An import would first search the compiler's whole source for its exports. */
const ts = createRequire(import.meta.url)("typescript");

const sdk = fileURLToPath(new URL("..", import.meta.url));
const { config } = ts.readConfigFile(resolve(sdk, "tsconfig.package.json"), ts.sys.readFile);
const { fileNames, options: common } = ts.parseJsonConfigFileContent(config, ts.sys, sdk);

/**
 * @param {string} directory
 * @param {"commonjs" | "module"} type
 * @param {import("typescript").CompilerOptions} options
 */
function build(directory, type, options) {
  const outDir = resolve(directory);
  const ownUrl = type === "module" ? "import.meta.url" : 'require("node:url").pathToFileURL(__filename)';
  rmSync(outDir, { recursive: true, force: true });
  const { diagnostics } = ts
    .createProgram(fileNames, { ...common, ...options, outDir, noCheck: true, types: [] })
    .emit(undefined, (path, text) => ts.sys.writeFile(path, text.replaceAll("import.meta.url", ownUrl)));
  if (diagnostics.length > 0) throw new Error(ts.formatDiagnostics(diagnostics, ts.createCompilerHost(common)));
  ts.sys.writeFile(resolve(outDir, "package.json"), `${JSON.stringify({ type, sideEffects: false })}\n`);
}

/** @param {string} path */
function changedAt(path) {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
}

// npm runs `prepare` twice in a clone.
const isBuilt = fileNames.every((name) => changedAt(name) < changedAt("dist/esm/engine/worker-source.js"));
if (isBuilt && process.env.npm_lifecycle_event === "prepare") process.exit();

build("dist/cjs", "commonjs", {
  module: ts.ModuleKind.CommonJS,
  verbatimModuleSyntax: false,
  declaration: true,
  isolatedDeclarations: true,
});
build("dist/esm", "module", { noLib: true });

// `src/engine/worker-source.ts` says why the worker thread's program is a string.
const workerSource = JSON.stringify(inline("dist/cjs", "engine/worker-main.js"));
ts.sys.writeFile("dist/cjs/engine/worker-source.js", `exports.WORKER_SOURCE = ${workerSource};\n`);
ts.sys.writeFile("dist/esm/engine/worker-source.js", `export const WORKER_SOURCE = ${workerSource};\n`);
