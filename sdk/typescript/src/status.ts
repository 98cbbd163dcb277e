// The status of a resource, as the cluster reports it.

/** Some of the permits of a resource. */
export interface Permits {
  /** How many permits to take: 1 to {@link of}. */
  readonly count: number;
  /** How many the resource has: at most 1,000,000. All who hold or wait must name the same number. */
  readonly of: number;
}

/** Whether a resource is held, and by whom. */
export type Status = HeldStatus | FreeStatus;

/** The status of a resource that is held. If there are several leases, it describes the oldest. */
export interface HeldStatus {
  /** Distinguishes this status from a {@link FreeStatus}. */
  readonly held: true;
  /** The owner of the current lease. */
  readonly holder: string;
  /** The current lease's own token, as in {@link HeldLock.grantToken}. */
  readonly token: number;
  /** How long the lease lasts if it isn't renewed, in milliseconds. */
  readonly remainingMs: number;
  /** How long ago the lease was granted, in milliseconds. */
  readonly heldMs: number;
  /** How the resource is held: `exclusive`, `shared` or `permits`. */
  readonly mode: string;
  /** How many leases it has. */
  readonly holderCount: number;
  /** In the mode `permits`: the number of permits taken, and the total. */
  readonly permits: Permits | undefined;
  /** The lease's {@link LeaseOptions.metadata}, if it has any. */
  readonly metadata?: string;
  /** How many requests wait. */
  readonly queueLength: number;
  /** Whether an operator has blocked new grants on the resource with `kunci close`. */
  readonly isClosed: boolean;
}

/** The status of a resource that nobody holds. */
export interface FreeStatus {
  /** Distinguishes this status from a {@link HeldStatus}. */
  readonly held: false;
  /** How long a lock-delay, a job that is done or a release with `closeMs` keeps the resource closed, in milliseconds, or 0. */
  readonly lockDelayMs: number;
  /** How many requests wait: for the resource to open, for other resources, or without a connection. */
  readonly queueLength: number;
  /** Whether an operator has blocked new grants on the resource with `kunci close`. */
  readonly isClosed: boolean;
}

/** A resource and its status. */
export type ListedLock = Status & {
  /** The name of the resource. */
  readonly resource: string;
  /** In a federation: the name of its cell. */
  readonly cell?: string;
};

/** The result of {@link Client.list}. */
export interface Listing {
  /** The resources that are held, in a lock-delay or waited for, in the order of their names. */
  readonly locks: readonly ListedLock[];
  /**
   * The revision at which the first 1,000 were read. A watch after it misses no change, but may report one that the
   * rest of the list shows already.
   */
  readonly revision: number;
  /** If the prefix spans several cells: the {@link WatchOptions.cursor} that a watch needs in place of the revision. */
  readonly cursor?: string;
}
