// Joins a compiled CommonJS module and all that it requires into one script, which needs no file to run.

import { readFileSync } from "node:fs";
import { join, posix } from "node:path";

/**
 * @param {string} directory The root of the compiled modules.
 * @param {string} entry The path of the first module below it.
 * @returns {string}
 */
export function inline(directory, entry) {
  const paths = new Set([entry]);
  const modules = [];
  for (const path of paths) {
    const code = readFileSync(join(directory, path), "utf8").replace(/\brequire\("(\.[^"]+)"\)/g, (_, relative) => {
      const required = posix.join(posix.dirname(path), relative);
      paths.add(required);
      return `require("${required}")`;
    });
    modules.push(`"${path}": (function (exports, require) {\n${code}}),`);
  }
  return `{
    const modules = {\n${modules.join("\n")}};
    const loaded = {};
    const load = (path) => {
      if (!modules[path]) return require(path);
      if (!loaded[path]) modules[path]((loaded[path] = {}), load);
      return loaded[path];
    };
    load("${entry}");
  }`;
}
