package kunci.client;

/** Whether a failed request took effect. */
public enum Certainty {
  /** It didn't take effect, and it won't. */
  NOT_APPLIED,
  /**
   * It may have taken effect, or still may. The client undoes an acquire in the background; if that
   * fails, the lease expires.
   */
  UNKNOWN
}
