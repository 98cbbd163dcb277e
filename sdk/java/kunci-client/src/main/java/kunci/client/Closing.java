package kunci.client;

/**
 * What a release says about its holder's work, and the time after it.
 *
 * @param afterGrant until how long after the grant the resource stays closed
 * @param isDone whether a run of a job has succeeded
 * @param cause why a run of a job has failed, or null
 */
record Closing(long afterGrant, boolean isDone, String cause) {
  static final Closing NONE = new Closing(0, false, null);
  static final Closing DONE = new Closing(0, true, null);

  static Closing until(long afterGrant) {
    return afterGrant < Nanos.MILLI ? NONE : new Closing(afterGrant, false, null);
  }

  /** Others can read the cause, so it leaves out the message, which may have secrets in it. */
  static Closing failedBy(Class<? extends Throwable> failure) {
    return new Closing(0, false, failure.getName());
  }

  /** What it adds to the line of a release. */
  String field() {
    if (isDone) {
      return " done=true";
    }
    if (cause != null) {
      return " cause=" + Coding.encode(cause);
    }
    return afterGrant == 0 ? "" : " close=" + Coding.seconds(afterGrant);
  }
}
