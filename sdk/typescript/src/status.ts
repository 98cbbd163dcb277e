// The status of a resource, as the cluster reports it.

/** Whether a resource is held, and by whom. */
export type Status = HeldStatus | FreeStatus;

/** The status of a resource that a client holds. */
export interface HeldStatus {
  /** Tells this status from a {@link FreeStatus}. */
  readonly held: true;
  /** The owner of the current lease. */
  readonly holder: string;
  /** The fencing token of the current lease. */
  readonly token: number;
  /** How long the lease lasts if it isn't renewed, in milliseconds. */
  readonly remainingMs: number;
  /** How long ago the lease was granted, in milliseconds. */
  readonly heldMs: number;
  /** How many requests wait. */
  readonly queueLength: number;
}

/** The status of a resource that nobody holds. */
export interface FreeStatus {
  /** Tells this status from a {@link HeldStatus}. */
  readonly held: false;
  /** How long a lock-delay still keeps the resource closed, in milliseconds; 0 without one. */
  readonly lockDelayMs: number;
  /** How many requests wait: for the end of the lock-delay, or without a connection. */
  readonly queueLength: number;
}
