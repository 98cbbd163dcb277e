// The bodies of the public HTTP interface, as docs/openapi.json has them. Tokens and revisions stay at or below
// 2^53 - 1, which is what a number carries exactly.

export type Mode = "exclusive" | "shared" | "permits";

/** How a lock is asked for; all of it is left out for an exclusive one. */
export interface Moded {
  mode?: Mode;
  permits?: number;
  permitsOf?: number;
}

/** One resource, or all whose names begin with `prefix`. */
export interface Scope {
  resource?: string;
  prefix?: string;
}

export interface Closure extends Scope {
  id: string;
  reason: string;
  remainingMs?: number;
}

export interface ClosuresBody {
  closures: Closure[];
  revision: number;
}

/** A holder whose lease was ended by force, and who may still be working. */
export interface ForcedHolder {
  resource: string;
  holder: string;
  fencingToken: number;
  /** The lock passes on by then at the latest. */
  remainingMs: number;
}

export interface Listed {
  resource: string;
  held: boolean;
  holder?: string;
  /** A key of a Redis, etcd or ZooKeeper client holds it, in place of a lease. */
  key?: boolean;
  fencingToken?: number;
  remainingMs?: number;
  heldMs?: number;
  /** How long the lease can last at most, however it is renewed. */
  holdRemainingMs?: number;
  heldSince?: string;
  ttlMs?: number;
  metadata?: string;
  lockDelayMs?: number;
  /** A job that has succeeded keeps it closed for `lockDelayMs`. */
  done?: boolean;
  /** `lockDelayMs` is the pause of a job after a failed run. */
  paused?: boolean;
  queueLength: number;
  mode?: Mode;
  fenceEpoch?: number;
  holderCount?: number;
  permitsUsed?: number;
  permitsOf?: number;
  closure?: Closure;
  forced?: ForcedHolder[];
  cell?: string;
}

export interface Holder {
  holder: string;
  fencingToken: number;
  remainingMs: number;
  heldMs: number;
  ttlMs: number;
  permits?: number;
  metadata?: string;
}

export interface StatusBody extends Listed {
  /** The oldest 100 at most; left out for an exclusive lock. */
  holders?: Holder[];
  /** Of a lease that has several locks. */
  resourceCount?: number;
  /** Those of its other locks that the user may read. */
  otherResources?: string[];
  revision: number;
}

export interface ListBody {
  locks: Listed[];
  next?: string;
  revision: number;
  /** A list of several cells has a revision for each in this. */
  cursor?: string;
}

export interface Waiter extends Moded {
  owner: string;
  position: number;
  waitedMs: number;
  waitRemainingMs: number;
  attached: boolean;
  /** Of a request for several locks. */
  resourceCount?: number;
  /** How many of them it needs, if they are a pool. */
  any?: number;
  /** How many members of that pool are free, and kept for it. */
  ready?: number;
}

export interface QueueBody {
  resource: string;
  waiters: Waiter[];
  revision: number;
}

/** What events and the audit log both say of some kinds. */
export interface Detailed extends Moded {
  kind: string;
  key?: boolean;
  ttlMs?: number;
  fenceEpoch?: number;
  to?: string;
  closedMs?: number;
  closure?: string;
  reason?: string;
  sessionId?: string;
}

export interface LockEvent extends Scope, Detailed {
  revision: number;
  wallTime?: string;
  owner?: string;
  fencingToken?: number;
}

export interface HistoryBody {
  resource: string;
  events: LockEvent[];
  revision: number;
}

export interface JobRun {
  owner: string;
  fencingToken: number;
  /** The time of its calendar that it stands for, with the offset of the calendar's zone. */
  scheduledAt?: string;
  beganAt: string;
  durationMs: number;
  endedAt?: string;
  endedAgoMs?: number;
  outcome?: string;
  /** Why it has failed, in words. */
  cause?: string;
}

export interface Job {
  resource: string;
  state: string;
  needsAttention: boolean;
  cron?: string;
  tz?: string;
  everyMs?: number;
  atLeastMs?: number;
  attemptsUsed: number;
  attempts?: number;
  /** What is left of the pause after a failed run. */
  retryInMs?: number;
  /** The reason of a closure that covers its resource. */
  closedBecause?: string;
  dueAt?: string;
  /** Negative once that time has passed. */
  dueInMs?: number;
  currentRun?: JobRun;
  lastSuccess?: JobRun;
  lastFailure?: JobRun;
  standbys: number;
  cell?: string;
}

export interface JobStatusBody extends Job {
  /** The last ten runs that have ended, the newest first. A leader of an older release leaves them out. */
  runs?: JobRun[];
  revision: number;
}

export interface JobsBody {
  jobs: Job[];
  next?: string;
  revision: number;
  cursor?: string;
}

export interface Session {
  sessionId: string;
  owner: string;
  caller?: string;
  address?: string;
  ttlMs: number;
  remainingMs: number;
  ageMs: number;
  leaseCount: number;
  waiterCount: number;
  /** A guardian ends it when its processes have exited. */
  guarded: boolean;
  cell?: string;
}

export interface SessionsBody {
  sessions: Session[];
  next?: string;
  revision: number;
}

export interface SessionStatusBody extends Session {
  leases: { resource: string; fencingToken: number }[];
  next?: number;
  revision: number;
}

export interface ClusterNode {
  id: number;
  role: string;
  peer: string;
  address: string;
  zone?: string;
  priority: number;
  healthy: boolean;
  disk?: string;
  appliedIndex: number;
}

/** One reason or warning of a verdict. A later release may add codes. */
export interface Notice {
  code: string;
  message: string;
}

/** Whether the cluster grants locks, as far as the node knows. */
export interface Verdict {
  granting: boolean;
  reasons: Notice[];
  warnings: Notice[];
}

export interface ClusterBody {
  verdict: Verdict;
  clusterId: string | null;
  agreement: string;
  leader: number | null;
  nodes: ClusterNode[];
  nodeId: number | null;
  warnings: string[];
  revision: number;
  clusterTimeMs: number;
}

export interface Cell {
  name: string;
  number: number;
  addresses: string[];
  state: string;
  detail?: string;
  settingsRevision?: number;
  held?: number;
  waiters?: number;
}

export interface Move {
  namespace: string;
  slots: string;
  from: string;
  to: string;
  phase: string;
  held: number;
  holders: Listed[];
  remainingMs?: number;
}

export interface CellsBody {
  /** The first is the root. */
  cells: Cell[];
  placements: { namespace: string; slots: string; cell: string }[];
  moves: Move[];
}

export interface PolicyBody {
  policy: {
    ttlMsMax: number;
    totalHoldMsMax: number;
    lockDelayMsMax: number;
    closeMsMax: number;
    holdersPerResourceMax: number;
    waitersPerResourceMax: number;
  };
}

export interface AuditRecord extends Detailed {
  wallTime: string;
  /** `index.number` in the replicated log, if it comes from there. */
  at?: string;
  action?: string;
  outcome?: string;
  owner?: string;
  caller?: string;
  address?: string;
  fencingToken?: number;
  missing?: number;
}

export interface AuditBody {
  records: AuditRecord[];
  next?: string;
  revision: number;
}

/** The answer to a forced release, and to the forced end of a session. */
export interface ForcedBody {
  /** Left out once every lock has passed on. */
  waitsFor?: ForcedHolder[];
}

/** Some rights, for a scope. */
export interface Rule extends Scope {
  rights: string[];
}

export interface WhoAmIBody {
  /** Left out for a client that proves nothing, where it doesn't have to. */
  caller?: string;
  by?: "token" | "session" | "certificate" | "node_token";
  rules: Rule[];
  mode: "open" | "trial" | "required";
  revision: number;
}

export interface Problem {
  status: number;
  code: string;
  title: string;
  detail?: string;
  applied?: string;
  reason?: string;
}
