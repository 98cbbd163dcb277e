// The options of clients and locks, their defaults, and their checked forms.

import { hostname } from "node:os";
import { CLOCK_STEP_MS } from "./clock.js";
import type { LockSpec, Settings } from "./engine/engine.js";
import { invalid } from "./errors.js";
import { guardOfAncestor } from "./guardian.js";
import { type Hooks, safeHooks } from "./hooks.js";
import { timingOf } from "./lease/timing.js";
import { parseEndpoints } from "./links/endpoints.js";
import { securityOf } from "./security.js";
import type { Permits } from "./status.js";
import type { TestClock } from "./testing/test-clock.js";
import {
  checkMetadata,
  checkMs,
  checkName,
  checkResource,
  checkResources,
  isCursor,
  LABEL_BYTES_MAX,
  POOL_MAX,
  RESOURCES_MAX,
} from "./validate.js";
import type { Mode, Recipient } from "./wire/request.js";

/**
 * The options of a client.
 *
 * A client without {@link endpoints} also takes its TLS files and its access token from the environment, as the command
 * line does. An option overrides its variable, and an empty variable counts as unset.
 *
 * | option | variable |
 * | --- | --- |
 * | {@link ca} | `KUNCI_CA_FILE` |
 * | {@link certificate} and {@link key} | `KUNCI_CERT_FILE` and `KUNCI_KEY_FILE`, if neither option is set |
 * | {@link accessTokenFile} or {@link accessToken} | `KUNCI_ACCESS_TOKEN_FILE`, or else `KUNCI_ACCESS_TOKEN` |
 */
export interface ClientOptions {
  /**
   * The addresses of the cluster's nodes, each as `host:port`: an array, or one string with commas. One is enough to
   * find the leader; with several, the client keeps working when a node fails. The default is the environment variable
   * `KUNCI_ENDPOINTS`, and without it `127.0.0.1:7400`. In a federation, they may be of any of its cells.
   */
  readonly endpoints?: string | readonly string[] | undefined;
  /** The name under which others see this client's locks: 1 to 128 bytes. The default is `host-pid`. */
  readonly owner?: string | undefined;
  /**
   * The retry timeout, in milliseconds: how long an acquire is retried while servers answer that they are unavailable,
   * for example during a leader election. The default is 5,000, and 0 turns these retries off. An acquire that may be in
   * the queue goes on until its wait is over. One that gets no answer fails this long after its wait, or 5 s after it if
   * that is later.
   */
  readonly retryTimeoutMs?: number | undefined;
  /**
   * How long any acquire goes on while no server can be reached, in milliseconds. By default, an acquire that may be in
   * the queue keeps its place through every outage until its own wait is over, and any other fails once every connection
   * was tried. With this option, this time and {@link retryTimeoutMs} end a wait in the queue too.
   */
  readonly throughOutagesMs?: number | undefined;
  /**
   * Whether to take locks on a cluster without a quorum, where a lock may get two holders when a node dies or
   * the network splits. Otherwise an acquire there is `refused` with the code `best_effort`. The default is the
   * environment variable `KUNCI_BEST_EFFORT` (`1`, `true`, `0` or `false`), and without it `false`.
   */
  readonly bestEffort?: boolean | undefined;
  /**
   * Whether locks with the same TTL share a session, which one request renews. A lock with a
   * {@link TryOptions.requestId} and an adopted lock are still renewed singly. The default is `true` in a program that
   * runs under `kunci guard`, and otherwise `false`.
   */
  readonly sessions?: boolean | undefined;
  /**
   * Whether to connect to the cluster's other members too, as its nodes name them. The client then keeps working when
   * the nodes of {@link endpoints} are replaced. The default is `true`.
   */
  readonly discover?: boolean | undefined;
  /**
   * The path of a PEM file with the CA certificates that signed the nodes' certificates. It turns TLS 1.3 on. From Node
   * 20.18 and 22.9 on, it may be an intermediate certificate.
   */
  readonly ca?: string | undefined;
  /** The path of this client's certificate, in PEM. It needs {@link ca} and {@link key}. */
  readonly certificate?: string | undefined;
  /** The path of the certificate's key, in PEM. All three files are read again for each connection. */
  readonly key?: string | undefined;
  /** The access token with which the client authenticates. */
  readonly accessToken?: string | undefined;
  /** The path of a file with the access token. It is read again when a node refuses the token. */
  readonly accessTokenFile?: string | undefined;
  /**
   * Where locks are renewed. With `"worker"`, the default, one thread renews for all clients, so the locks stay held
   * during synchronous work, and even in a program that hangs. `"loop"` is for runtimes without threads: there, a
   * program that blocks its event loop for two thirds of a TTL may lose its locks.
   */
  readonly renewOn?: "loop" | "worker" | undefined;
  /** Callbacks for the time that an acquire took, the time that a lock was held, and its loss. */
  readonly hooks?: Hooks | undefined;
  /** For tests: the clock by which this client's leases end. */
  readonly clock?: TestClock | undefined;
}

/** The option of every call that waits. */
export interface Abortable {
  /** Stops the call, which then cancels its request and rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of a lease. */
export interface LeaseOptions {
  /**
   * How long the lease lasts without a renewal, in milliseconds: the longest time that others wait for a
   * holder that died. At least 100, and within the cluster's policy (1 s to 1 h). The default is 30,000.
   */
  readonly ttlMs?: number | undefined;
  /** How often the lease is renewed, in milliseconds: 10 to half of the TTL. The default is a third. */
  readonly renewEveryMs?: number | undefined;
  /**
   * How long the lease still blocks others after it expires or an operator ends it, in milliseconds. The default is 0.
   */
  readonly lockDelayMs?: number | undefined;
  /** The name under which others see the lock: 1 to 128 bytes. The default is the client's owner. */
  readonly owner?: string | undefined;
  /** Text that everybody who may read the lock sees in its status: at most 1,024 bytes of UTF-8. */
  readonly metadata?: string | undefined;
}

/** How a resource is held. Without either option the lock is exclusive. */
export interface ModeOptions {
  /**
   * Holds the resource together with other shared holders, as a reader. There is no upgrade: a shared holder that asks
   * for the exclusive lock waits for itself.
   */
  readonly shared?: boolean | undefined;
  /**
   * Takes some of the resource's permits. Permits limit load, but don't protect data, because fencing can't count them.
   */
  readonly permits?: Permits | undefined;
}

/** The options of an acquire that doesn't wait. */
export interface TryOptions extends LeaseOptions, ModeOptions, Abortable {
  /**
   * The id by which the cluster knows the request: 1 to 128 bytes. A process that starts again with the same owner and
   * id gets the same grant, or its place in the queue. So keep the id as secret as a lease id, and take a new one after
   * a release or a loss: a release that is still under way would end the lease of the repeated request. The default is
   * 128 random bits.
   *
   * After an abort or an error, the client cancels such a request but never releases its grant, because a repeated
   * request may hold it already. Otherwise that lease expires.
   */
  readonly requestId?: string | undefined;
}

/** The options of an acquire that waits. */
export interface AcquireOptions extends TryOptions {
  /** The longest wait in the queue, in milliseconds: at least 1. The default is `Infinity`. */
  readonly waitMs?: number | undefined;
}

/** The options of a release. */
export interface ReleaseOptions {
  /**
   * Blocks conflicting requests until this many milliseconds after the lock was granted, so that a job doesn't run
   * again too soon. After a shared lock, other readers still get in, and permits that this lock didn't take stay free.
   * The default is 0.
   */
  readonly closeMs?: number | undefined;
}

/** The options of a transfer. */
export interface TransferOptions {
  /** The TTL of the new lease, in milliseconds. The default is that of the old one. */
  readonly ttlMs?: number | undefined;
  /** With access control, the caller who gets the lease. The default is the one who transfers it. */
  readonly caller?: string | undefined;
}

/** The options of a watch. Its `signal` also ends the watch after it has begun. */
export interface WatchOptions extends Abortable {
  /** The revision after which to begin, such as {@link Listing.revision}. The default is the cluster's current one. */
  readonly after?: number | undefined;
  /**
   * Where to begin if the prefix spans several cells of a federation, such as {@link Listing.cursor}. It overrides
   * {@link after}, so `{ after: listing.revision, cursor: listing.cursor }` is right for any prefix.
   */
  readonly cursor?: string | undefined;
}

const ENDPOINTS_DEFAULT = "127.0.0.1:7400";
const RETRY_TIMEOUT_MS_DEFAULT = 5_000;
const TTL_MS_DEFAULT = 30_000;
const PERMITS_MAX = 1_000_000;

/** The compiler checks that such a table has every option. */
type Names<Options> = Record<keyof Options, true>;

const CLIENT_NAMES: Names<ClientOptions & Abortable> = {
  endpoints: true,
  owner: true,
  retryTimeoutMs: true,
  throughOutagesMs: true,
  bestEffort: true,
  sessions: true,
  discover: true,
  ca: true,
  certificate: true,
  key: true,
  accessToken: true,
  accessTokenFile: true,
  renewOn: true,
  hooks: true,
  clock: true,
  signal: true,
};

/** @internal */
export const LEASE_NAMES: Names<LeaseOptions> = {
  ttlMs: true,
  renewEveryMs: true,
  lockDelayMs: true,
  owner: true,
  metadata: true,
};

const LOCK_NAMES: Names<AcquireOptions> = {
  ...LEASE_NAMES,
  waitMs: true,
  requestId: true,
  shared: true,
  permits: true,
  signal: true,
};

/** @internal */
export function settingsOf(options: ClientOptions): Settings {
  // An address in place of the options would otherwise connect to the default cluster.
  if (typeof options !== "object" || Array.isArray(options)) {
    throw invalid('the options of the client are no object: expected { endpoints: "host:port" }');
  }
  checkObject("the client", options, CLIENT_NAMES);
  // Only the memory of a real one moves the clock of the worker thread too.
  if (options.clock != null && !options.clock.memory) throw invalid("clock is no TestClock");
  const { renewOn = "worker" } = options;
  const security = securityOf(options);
  if (renewOn !== "loop" && renewOn !== "worker") throw invalid(`renewOn is ${renewOn}: expected loop or worker`);
  const guard = guardOfAncestor(process.env.KUNCI_GUARD);
  return {
    addresses: parseEndpoints(
      options.endpoints ?? (process.env.KUNCI_ENDPOINTS || ENDPOINTS_DEFAULT),
      security.tls !== undefined,
    ),
    owner: checkName("the owner", options.owner ?? defaultOwner(), LABEL_BYTES_MAX),
    retryTimeoutMs: checkMs("retryTimeoutMs", options.retryTimeoutMs ?? RETRY_TIMEOUT_MS_DEFAULT),
    outageMs: options.throughOutagesMs == null ? undefined : checkMs("throughOutagesMs", options.throughOutagesMs),
    allowsBestEffort: bestEffortOf(options),
    usesSessions: checkFlag("sessions", options.sessions) ?? guard !== undefined,
    guard,
    discovers: checkFlag("discover", options.discover) ?? true,
    ...security,
  };
}

/** @internal */
export function specOf(resource: string, options: AcquireOptions, clientOwner: string): LockSpec {
  checkObject("the lock", options, LOCK_NAMES);
  const { ttlMs = TTL_MS_DEFAULT, waitMs = Infinity, lockDelayMs = 0, renewEveryMs, owner, requestId } = options;
  if (typeof waitMs === "number" && waitMs < 1)
    throw invalid(`waitMs is ${waitMs}: expected at least 1; use tryAcquire to not wait at all`);
  return {
    resource: checkResource(resource),
    owner: owner === undefined ? clientOwner : checkName("the owner", owner, LABEL_BYTES_MAX),
    requestId: requestId === undefined ? undefined : checkName("the request id", requestId, LABEL_BYTES_MAX),
    timing: timingOf({
      ttlMs: checkMs("ttlMs", ttlMs),
      renewEveryMs: renewEveryMs === undefined ? undefined : checkMs("renewEveryMs", renewEveryMs),
      clockStepMs: CLOCK_STEP_MS,
    }),
    wait: typeof waitMs === "number" && waitMs > Number.MAX_SAFE_INTEGER ? Infinity : checkMs("waitMs", waitMs),
    lockDelayMs: checkMs("lockDelayMs", lockDelayMs),
    metadata: options.metadata === undefined ? undefined : checkMetadata(options.metadata),
    mode: modeOf(options),
    also: undefined,
  };
}

/** @internal */
export function specOfAll(
  resources: Iterable<string>,
  options: AcquireOptions,
  clientOwner: string,
  most = RESOURCES_MAX,
): LockSpec {
  const [first, ...also] = checkResources(resources, most);
  const spec = specOf(first, options, clientOwner);
  if (also.length === 0) return spec;
  if (spec.mode) throw invalid("several resources are locked exclusively: leave out shared and permits");
  return { ...spec, also };
}

/** @internal */
export function specOfAny(
  resources: Iterable<string>,
  count: number,
  options: AcquireOptions,
  clientOwner: string,
): LockSpec {
  const spec = specOfAll(resources, options, clientOwner, POOL_MAX);
  const members = 1 + (spec.also?.length ?? 0);
  if (spec.mode) throw invalid("each member of a pool has one holder: leave out shared and permits");
  if (!Number.isInteger(count) || count < 1 || count > members) {
    throw invalid(`the count is ${String(count)}: expected 1 to ${members}, the number of resources`);
  }
  return { ...spec, any: count };
}

/** @internal */
export function closeMsOf(options: ReleaseOptions): number {
  checkObject("the release", options, { closeMs: true });
  return checkMs("closeMs", options.closeMs ?? 0);
}

/** @internal */
export function recipientOf(owner: string, options: TransferOptions): Recipient {
  checkObject("the transfer", options, { ttlMs: true, caller: true });
  const { caller, ttlMs } = options;
  return {
    owner: checkName("the owner", owner, LABEL_BYTES_MAX),
    caller: caller === undefined ? undefined : checkName("the caller", caller, LABEL_BYTES_MAX),
    // A TTL that `adopt` would refuse is refused while the lock is still held.
    ttlMs:
      ttlMs === undefined ? undefined : timingOf({ ttlMs: checkMs("ttlMs", ttlMs), clockStepMs: CLOCK_STEP_MS }).ttlMs,
  };
}

/** @internal */
export function signalOf(options: Abortable): AbortSignal | undefined {
  // A call that has only this option may get the options of an acquire, of which it needs no other.
  checkObject<Abortable>("the call", options, LOCK_NAMES, { signal: true });
  return options.signal;
}

/** @internal */
export function afterOf(options: WatchOptions): number | string | undefined {
  checkObject("the watch", options, { after: true, cursor: true, signal: true });
  const { after, cursor } = options;
  if (cursor !== undefined && !isCursor(cursor)) {
    const found = typeof cursor === "string" ? "malformed" : `of type ${typeof cursor}`;
    throw invalid(`cursor is ${found}: expected the cursor of a listing, an event or a watch`);
  }
  if (after === undefined || (Number.isSafeInteger(after) && after >= 0)) return cursor ?? after;
  const found = typeof after === "number" ? after : `of type ${typeof after}`;
  throw invalid(`after is ${found}: expected a revision, which is a whole number from 0 to 2^53 - 1`);
}

/** @internal */
export function hooksOf({ hooks = {} }: ClientOptions): Required<Hooks> {
  const names = { onAcquire: true, onRelease: true, onLoss: true } as const;
  // An instance of the program's own class may have other fields too.
  const isInstance = hooks?.constructor?.name !== "Object" && Object.keys(names).some((name) => name in Object(hooks));
  if (!isInstance) checkObject("hooks", hooks, names);
  return safeHooks(hooks);
}

/**
 * Other libraries take a time or a signal in the place of options, or other names. Here those would have no effect.
 *
 * @internal
 */
export function checkObject<Options extends object>(
  what: string,
  options: Options,
  names: Names<Options>,
  shown: object = names,
): void {
  const known = () => Object.keys(shown).join(", ");
  if (typeof options !== "object" || options === null || options instanceof AbortSignal) {
    throw invalid(`the options of ${what} are a single value: expected an object, such as { ${known()} }`);
  }
  const unknown = Object.keys(options).find((name) => !Object.hasOwn(names, name));
  if (unknown !== undefined) throw invalid(`${what} has no option ${JSON.stringify(unknown)}: expected ${known()}`);
  const { signal }: Abortable = options;
  if (signal != null && typeof signal.throwIfAborted !== "function") {
    throw invalid("signal is no AbortSignal: expected controller.signal or AbortSignal.timeout(ms)");
  }
}

/**
 * A string such as "false" would otherwise turn an option on.
 *
 * @internal
 */
export function checkFlag(option: string, value: boolean | undefined): boolean | undefined {
  if (value === undefined || typeof value === "boolean") return value;
  throw invalid(`${option} is of type ${typeof value}: expected true or false`);
}

function modeOf({ shared, permits }: ModeOptions): Mode | undefined {
  checkFlag("shared", shared);
  if (permits === undefined) return shared ? "shared" : undefined;
  if (shared) throw invalid("both shared and permits are set: use one of them");
  const { count, of } = { ...permits };
  if ([count, of].every(Number.isInteger) && count >= 1 && count <= of && of <= PERMITS_MAX) return { count, of };
  throw invalid(`permits are ${count} of ${of}: expected { count, of } with 1 <= count <= of <= ${PERMITS_MAX}`);
}

function bestEffortOf({ bestEffort }: ClientOptions): boolean {
  const chosen = checkFlag("bestEffort", bestEffort);
  if (chosen !== undefined) return chosen;
  const word = process.env.KUNCI_BEST_EFFORT?.trim().toLowerCase() || "0";
  if (word === "1" || word === "true") return true;
  if (word === "0" || word === "false") return false;
  throw invalid(`KUNCI_BEST_EFFORT is ${JSON.stringify(word)}: expected 1, true, 0 or false`);
}

function defaultOwner(): string {
  const host = hostname().replace(/[^!-~]/g, "");
  return `${host.slice(0, 100) || "unnamed"}-${process.pid}`;
}
