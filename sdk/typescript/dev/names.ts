// Prints the public names of the package in the directory that the argument names, for
// tests/programs/compatibility/typescript.txt.

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import ts from "typescript";

interface Manifest {
  name: string;
  exports: Record<string, { types: string }>;
}

const directory = resolve(process.argv[2] ?? ".");
const manifest: Manifest = JSON.parse(readFileSync(resolve(directory, "package.json"), "utf8"));
const entries = Object.entries(manifest.exports).map(([path, { types }]) => ({
  module: manifest.name + path.slice(1),
  file: resolve(directory, types),
}));
const program = ts.createProgram(
  entries.map(({ file }) => file),
  { module: ts.ModuleKind.NodeNext, lib: ["lib.es2023.d.ts", "lib.esnext.disposable.d.ts"], strict: true },
);
const checker = program.getTypeChecker();

const exported = entries.flatMap(({ module, file }) => {
  const source = program.getSourceFile(file);
  const symbol = source && checker.getSymbolAtLocation(source);
  if (!symbol) throw new Error(`${file} is no module`);
  return checker.getExportsOfModule(symbol).map((alias) => ({
    path: `${module} ${alias.name}`,
    symbol: alias.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(alias) : alias,
    isTypeOnly: alias.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration) ?? false,
  }));
});
const classes = new Set(exported.map(({ symbol }) => symbol).filter(({ flags }) => flags & ts.SymbolFlags.Class));

function isPublic(member: ts.Symbol): boolean {
  const declaration = member.declarations?.[0];
  if (!declaration?.getSourceFile().fileName.startsWith(directory) || member.name.startsWith("#")) return false;
  return !(ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.Private);
}

/** The names within a type that is used at `path`. An exported class has them under its own name instead. */
function* used(path: string, type: ts.Type, around: ts.Type[]): Generator<string> {
  const present = type.getNonNullableType();
  if (classes.has(present.symbol) || around.includes(present)) return;
  yield* within(path, present, around);
}

/** The members of a type, the texts that it allows, and the same for its parameters and results. */
function* within(path: string, type: ts.Type, around: ts.Type[]): Generator<string> {
  const inner = [...around, type];
  if (type.isStringLiteral()) yield `${path} = "${type.value}"`;
  if (type.isUnion()) {
    for (const one of type.types) yield* used(path, one, inner);
    return;
  }
  if (!(type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection))) return;
  for (const member of type.getProperties().filter(isPublic)) {
    const name = `${path}.${checker.symbolToString(member)}`;
    yield name;
    yield* used(name, checker.getTypeOfSymbol(member), inner);
  }
  // The elements of an array, or what a promise gives.
  if ((type as ts.ObjectType).objectFlags & ts.ObjectFlags.Reference) {
    for (const one of checker.getTypeArguments(type as ts.TypeReference)) yield* used(path, one, inner);
  }
  for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
    if (signature.declaration && ts.getCombinedModifierFlags(signature.declaration) & ts.ModifierFlags.Private)
      continue;
    for (const [position, parameter] of signature.parameters.entries()) {
      yield `${path}(${position})`;
      yield* used(`${path}(${position})`, checker.getTypeOfSymbol(parameter), inner);
    }
    yield* used(`${path}()`, signature.getReturnType(), inner);
  }
}

function* names(): Generator<string> {
  for (const { path, symbol, isTypeOnly } of exported) {
    if (symbol.flags & ts.SymbolFlags.Type) {
      yield `${path} (type)`;
      yield* within(path, checker.getDeclaredTypeOfSymbol(symbol), []);
    }
    if (symbol.flags & ts.SymbolFlags.Value && !isTypeOnly) {
      yield `${path} (value)`;
      const type = checker.getTypeOfSymbol(symbol);
      if (!type.isLiteral())
        yield* within(symbol.flags & ts.SymbolFlags.Class ? `${path}.constructor` : path, type, []);
    }
  }
}

console.log([...new Set(names())].sort().join("\n"));
