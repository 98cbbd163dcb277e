// The arguments and results of the test server's methods.

/** The options of a test server. */
export interface TestServerOptions {
  /** The path of the program `kunci`. The default is the variable `KUNCI_BIN`, then the package `kunci-cli`, then `PATH`. */
  readonly binary?: string | undefined;
  /** Whether the server requires an access token. Its own clients send one. */
  readonly access?: boolean | undefined;
}

/** The argument that node:test or vitest passes to a test. */
export type TestContext =
  | {
      /** Runs a function after a test of node:test. */
      after(cleanUp: () => Promise<void>): void;
    }
  | {
      /** Runs a function after a test of vitest. */
      onTestFinished(cleanUp: () => Promise<void>): void;
    };

/** A kind of request. */
export type Operation = "acquire" | "renew" | "release" | "transfer" | "cancel" | "status";

/** Selects the requests of an operation that get a fault. */
export interface AnswerFilter {
  /** How many of the next requests. The default is 1. */
  readonly count?: number | undefined;
  /** Only those for this resource. The default is any. */
  readonly resource?: string | undefined;
}

/** The lease of somebody else, which nobody renews. */
export interface HoldOptions {
  /** The default is `other`. */
  readonly owner?: string | undefined;
  /** Its TTL in milliseconds. The default is an hour. */
  readonly ttlMs?: number | undefined;
}

/** The requests about locks since the server's start or its last reset. */
export interface Journal {
  /** The requests, oldest first. */
  readonly entries: readonly JournalEntry[];
  /** How many requests are left out, because the journal is full. */
  readonly omitted: number;
}

/** One request and its answer. */
export interface JournalEntry {
  /** The kind of the request. */
  readonly op: Operation;
  /** The resource that the request names. */
  readonly resource: string;
  /** Its line in the native protocol. */
  readonly request: string;
  /** The line of the answer, also if it was dropped; `null` while there is none. */
  readonly answer: string | null;
  /** The fault that was injected into it. */
  readonly fault: "drop" | "delay" | "refuse" | null;
}
