package kunci.client;

/**
 * What a release says about the time after it.
 *
 * @param afterGrant until how long after the grant the resource stays closed
 * @param isDone whether a run of a job has succeeded
 */
record Closing(long afterGrant, boolean isDone) {
  static final Closing NONE = new Closing(0, false);
  static final Closing DONE = new Closing(0, true);

  static Closing until(long afterGrant) {
    return afterGrant < Nanos.MILLI ? NONE : new Closing(afterGrant, false);
  }

  /** What it adds to the line of a release. */
  String field() {
    if (isDone) {
      return " done=true";
    }
    return afterGrant == 0 ? "" : " close=" + Coding.seconds(afterGrant);
  }
}
