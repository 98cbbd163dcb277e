// Refuses generator functions, and warns once of a result whose work may go on without its lock.

import { invalid, warn } from "./errors.js";

const GENERATOR = /^\[object (GeneratorFunction|AsyncGeneratorFunction|AsyncGenerator)\]$/;
/** Bounds the memory for warnings, because a program may have any number of resources. */
const WARNINGS_MAX = 1_024;
const warned = new Set<string>();

/** Refuses a generator's function, also a bound one, and the async generator of a function that only calls one. */
export function refuseGenerator(body: unknown): void {
  if (!GENERATOR.test(Object.prototype.toString.call(body))) return;
  throw invalid("a generator would run after its lock is released: take the lock around its loop");
}

/** A generator or an Observable may only present finished work, so this is no error. */
export function warnIfLazy(result: unknown, resource: string): void {
  if (hasMethods(result, "next", "throw") || hasMethods(result, "subscribe", "pipe")) {
    warnOnce(`the lock on ${resource} doesn't cover the generator or Observable that its function has returned`);
  }
}

function warnOnce(message: string): void {
  if (warned.size < WARNINGS_MAX && warned.size < warned.add(message).size) warn(message);
}

/** `in` comes first, because the proxy of a remote object makes up a method for any name. */
function hasMethods(value: unknown, ...names: string[]): boolean {
  if (typeof value !== "object" || value === null) return false;
  return names.every((name) => name in value && typeof Reflect.get(value, name) === "function");
}
