package kunci.client;

/** What went wrong. A later release may add kinds. */
public enum ErrorKind {
  /** A name, a time, an address or a file is invalid, or out of the cluster's policy. */
  INVALID,
  /** The wait was over before the resource was free. */
  TIMED_OUT,
  /** The request was cancelled on the server. */
  CANCELLED,
  /** The lease ended before the caller got the lock. */
  LEASE_ENDED,
  /** Renewals are failing; see {@link LockUncertainException}. */
  UNCERTAIN,
  /** The lock is lost; see {@link LockLostException}. */
  LOST,
  /** No server could be reached: as many tries as there are connections failed in a row. */
  UNREACHABLE,
  /**
   * Servers were reached, but stayed unavailable until the retry timeout ended; see {@link
   * Client.Builder#retryTimeout}. Or the process can't start a thread that the client needs.
   */
  UNAVAILABLE,
  /**
   * A server refused for another reason, which {@link KunciException#code} names. The code {@code
   * best_effort} is the client's own: see {@link Client.Builder#bestEffort}.
   */
  REFUSED,
  /** The client or the election is closed. */
  CLOSED,
  /** A job has succeeded, but the cluster hasn't confirmed that, so the job may run again. */
  UNRECORDED,
  /**
   * The job didn't run, because it has just succeeded by another schedule. Either two different
   * jobs have one name, or the job's schedule was changed.
   */
  OTHER_SCHEDULE
}
