// Turns the JSON of the HTTP API into the library's values. `docs/openapi.json` has the fields.

import { wrongAnswer } from "../errors.js";
import type { LockEvent } from "../event.js";
import type { ListedLock, Listing } from "../status.js";
import type { Refusal } from "../wire/refusal.js";

interface Types {
  string: string;
  number: number;
  boolean: boolean;
  object: object;
}

class Body {
  readonly #fields: Record<string, unknown>;

  constructor(value: unknown) {
    this.#fields = Object(value);
  }

  static parse(text: string): Body {
    try {
      return new Body(JSON.parse(text));
    } catch {
      throw wrongAnswer();
    }
  }

  required<Type extends keyof Types>(name: string, type: Type): Types[Type] {
    if (typeof this.#fields[name] !== type) throw wrongAnswer();
    return this.#fields[name] as Types[Type];
  }

  optional<Type extends keyof Types>(name: string, type: Type): Types[Type] | undefined {
    return this.#fields[name] == null ? undefined : this.required(name, type);
  }
}

export function parseProblem(text: string): Refusal {
  const body = Body.parse(text);
  return {
    type: "refused",
    code: body.required("code", "string"),
    certainty: "not_applied",
    detail: body.optional("detail", "string") ?? "",
    retryMs: body.optional("retryAfterMs", "number"),
  };
}

export function parsePage(text: string): Listing & { next: string | undefined } {
  const body = Body.parse(text);
  const locks = body.required("locks", "object");
  if (!Array.isArray(locks)) throw wrongAnswer();
  const cursor = body.optional("cursor", "string");
  return {
    locks: locks.map((lock) => listedLock(new Body(lock))),
    revision: body.required("revision", "number"),
    ...(cursor && { cursor }),
    next: body.optional("next", "string"),
  };
}

function listedLock(body: Body): ListedLock {
  const cell = body.optional("cell", "string");
  const common = {
    resource: body.required("resource", "string"),
    queueLength: body.required("queueLength", "number"),
    isClosed: body.optional("closure", "object") !== undefined,
    ...(cell && { cell }),
  };
  if (!body.required("held", "boolean")) {
    return { ...common, held: false, lockDelayMs: body.optional("lockDelayMs", "number") ?? 0 };
  }
  const metadata = body.optional("metadata", "string");
  return {
    ...common,
    held: true,
    holder: body.required("holder", "string"),
    token: body.required("fencingToken", "number"),
    remainingMs: body.required("remainingMs", "number"),
    heldMs: body.optional("heldMs", "number") ?? 0,
    mode: body.optional("mode", "string") ?? "exclusive",
    holderCount: body.optional("holderCount", "number") ?? 1,
    permits: permitsOf(body, "permitsUsed"),
    ...(metadata && { metadata }),
  };
}

export function parseEvent(text: string): LockEvent {
  const body = Body.parse(text);
  return {
    revision: body.required("revision", "number"),
    kind: body.required("kind", "string"),
    clusterTimeMs: body.required("clusterTimeMs", "number"),
    resource: body.optional("resource", "string"),
    owner: body.optional("owner", "string"),
    token: body.optional("fencingToken", "number"),
    fenceEpoch: body.optional("fenceEpoch", "number"),
    ttlMs: body.optional("ttlMs", "number"),
    mode: body.optional("mode", "string"),
    permits: permitsOf(body, "permits"),
    to: body.optional("to", "string"),
    reason: body.optional("reason", "string"),
    closure: body.optional("closure", "string"),
    prefix: body.optional("prefix", "string"),
    closedMs: body.optional("closedMs", "number"),
    isKey: body.optional("key", "boolean") ?? false,
  };
}

function permitsOf(body: Body, count: string): LockEvent["permits"] {
  const of = body.optional("permitsOf", "number");
  return of === undefined ? undefined : { count: body.required(count, "number"), of };
}
