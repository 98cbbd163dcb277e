// Finds the program that the package `kunci-cli` installs.

import { createRequire } from "node:module";
import { resolve } from "node:path";

/** Looks from this library, and then from the working directory, because the library may be linked or bundled. */
export function packagedProgram(): string | undefined {
  return programSeenFrom(import.meta.url) ?? programSeenFrom(resolve("package.json"));
}

function programSeenFrom(file: string): string | undefined {
  try {
    // With pnpm, only `kunci-cli` itself sees its dependencies.
    const manifest = createRequire(file).resolve("kunci-cli/package.json");
    return createRequire(manifest).resolve(`kunci-cli-${process.platform}-${process.arch}/bin/kunci`);
  } catch {
    return undefined;
  }
}
