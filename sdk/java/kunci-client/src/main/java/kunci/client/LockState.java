package kunci.client;

/** Whether a lock is held. */
public enum LockState {
  /** No lease that conflicts with this one can have been granted. */
  HELD,
  /** The lock is still held, but renewals are failing. Start no new work. */
  UNCERTAIN,
  /** The lock isn't held, and never will be again. Another client may hold the resource. */
  LOST
}
