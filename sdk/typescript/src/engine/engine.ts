// The boundary between the public classes and the part of a client that talks to the cluster. That part runs
// on the program's event loop or on a worker thread, so its inputs are plain data.

import type { Cancellation } from "../cancellation.js";
import type { LeaseFacts } from "../lease/state.js";
import type { Timing } from "../lease/timing.js";
import type { LinkSettings, Nodes } from "../links/links.js";
import type { Status } from "../status.js";
import type { Transferred } from "../transferred.js";
import type { GrantNames } from "../wire/answer.js";
import type { JobSchedule, Mode, Recipient, SessionProof, Wait } from "../wire/request.js";

/** The checked options of a client. */
export interface Settings extends LinkSettings {
  readonly owner: string;
  readonly retryTimeoutMs: number;
  /** Without it, only a wait that may be in the queue outlasts an outage. */
  readonly outageMs: number | undefined;
  readonly usesSessions: boolean;
  /** The secret with which this process's guardian ends its sessions. */
  readonly guard: string | undefined;
}

/** The checked options of an acquire. */
export interface LockSpec {
  readonly resource: string;
  readonly owner: string;
  /** Without one, each request gets a fresh id. */
  readonly requestId: string | undefined;
  readonly timing: Timing;
  readonly wait: Wait;
  readonly lockDelayMs: number;
  readonly metadata: string | undefined;
  readonly mode: Mode | undefined;
  /** The other resources of a lock on several. Their names come after that of `resource`. */
  readonly also: readonly string[] | undefined;
  /** How many of the resources it needs, if they are a pool. */
  readonly any?: number | undefined;
  /** It makes the acquire the start of a job. */
  readonly job?: JobSchedule | undefined;
}

export interface LeaseNames extends GrantNames {
  /** The id of the lease within its client. */
  readonly key: number;
  /** The index of the cell that granted it. */
  readonly cell: number;
  readonly resource: string;
  readonly also: LockSpec["also"];
  readonly owner: string;
  readonly ttlMs: number;
  readonly session: SessionProof | undefined;
}

export function resourcesOf({ resource, also = [] }: LeaseNames): string[] {
  return [resource, ...also];
}

/** The facts of a session, which are those of its leases too. */
export interface SessionFacts {
  readonly facts: LeaseFacts;
  /** The engine calls this after each change of the facts. */
  onChange?: () => void;
}

/** A lease that the engine renews. */
export interface KeptLease {
  readonly names: LeaseNames;
  readonly facts: LeaseFacts;
  /** The session whose facts the lease has now. Near its hold limit, and once it is lost, it has its own. */
  readonly follows?: SessionFacts | undefined;
  /** How many waited at the last renewal. */
  readonly queueLength: number;
  /** The engine calls this when the state may have changed. It must not call back into the engine. */
  onChange?: () => void;
}

/** A release that reports the success of a job's run. */
export interface DoneRelease {
  /** It rejects if a server has refused, or none has answered before the lease's deadline. */
  readonly confirmed: Promise<void>;
  /** Blocks until the release has ended, and returns whether it was confirmed. It needs the worker thread. */
  readonly block?: () => boolean;
}

export interface Engine {
  /** Waits until a node has answered a hello. */
  connected(): Promise<void>;
  nodes(): Promise<Nodes>;
  /** After an error or a cancellation, the engine takes the request back in the background. */
  acquire(spec: LockSpec, cancellation: Cancellation): Promise<KeptLease>;
  /** Renews a transferred lease, and keeps it. An error releases nothing. */
  adopt(spec: LockSpec, grant: GrantNames, cancellation: Cancellation): Promise<KeptLease>;
  status(resource: string, cancellation: Cancellation): Promise<Status>;
  /** Stops renewing a lease, and releases it within 5 s. The caller may ignore the promise. */
  release(names: LeaseNames, closeMs?: number, cause?: string): Promise<void>;
  /** Stops renewing the lease of a job's run, and reports its success until the client's clock shows `deadline`. */
  releaseAsDone(names: LeaseNames, deadline: number): DoneRelease;
  /** Stops renewing a lease, and transfers it within 5 s. After a refusal it releases the lease. */
  transfer(names: LeaseNames, to: Recipient): Promise<Transferred>;
  /** Stops renewing a lease. For a lease in a session, this means that the program has seen its deadline pass. */
  forget(key: number): void;
  /** Waits for the releases and cancellations that are under way, and then ends the sessions that hold no lock. */
  finish(): Promise<void>;
  /** Reads the clock at once, because a test has moved it. */
  wake(): Promise<void>;
  /** Waits for the results of the renewals that are under way. */
  renewed(): Promise<void>;
  /** Ends every connection, timer and thread. Leases that are still kept are lost. */
  stop(): Promise<void>;
}
