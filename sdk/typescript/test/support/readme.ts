// The code in the README.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { REPO } from "./helpers.js";

export function codeBlocks(...languages: string[]): { source: string; line: number }[] {
  const readme = readFileSync(join(REPO, "sdk/typescript/README.md"), "utf8");
  return [...readme.matchAll(/^```(\w*)\n(.*?)^```$/gms)]
    .filter(([, language = ""]) => languages.includes(language))
    .map(({ 2: source = "", index }) => ({ source, line: readme.slice(0, index).split("\n").length }));
}
