package kunci.client;

import java.time.Duration;
import java.util.OptionalInt;

/** The options of a job as the caller gave them, unchecked. Null means that one wasn't given. */
record JobChoices(Duration every, Integer attempts, boolean failsIfBusy) {
  static final JobChoices NONE = new JobChoices(null, null, false);

  private static final int ATTEMPTS_MAX = 1_000;

  /** Returns what the job's start asks for. {@code atLeast} may be null. */
  Claim check(Duration atLeast, Claim mode) {
    if (!mode.isExclusive()) {
      throw Errors.invalid(
          "a job that runs once needs an exclusive lock, or several processes would run it: leave"
              + " out shared and permits");
    }
    if (every != null) {
      if (atLeast != null) {
        throw Errors.invalid(
            "the job has both a period and a time: write every(period).runOnce(job), without"
                + " atLeast");
      }
      return new Claim.Every(time("every", every), checkAttempts());
    }
    if (attempts != null) {
      throw Errors.invalid(
          "attempts are counted in a period, and the job has none: write"
              + " every(period).attempts(count).runOnce(job)");
    }
    if (atLeast == null) {
      throw Errors.invalid(
          "the job has no period, so every process would run it: write every(period).runOnce(job),"
              + " or runOnce(atLeast, job)");
    }
    return new Claim.AtLeast(time("atLeast", atLeast));
  }

  /** A plain lock would ignore the period, so every process would do the work. */
  void checkUnscheduled() {
    if (every != null || attempts != null) {
      throw Errors.invalid(
          "every and attempts are options of a job: call runOnce, or leave them out for a plain"
              + " lock");
    }
  }

  private OptionalInt checkAttempts() {
    if (attempts == null) {
      return OptionalInt.empty();
    }
    if (attempts < 1 || attempts > ATTEMPTS_MAX) {
      throw Errors.invalid(
          "attempts is %s: expected 1 to %s; leave it out for 3".formatted(attempts, ATTEMPTS_MAX));
    }
    return OptionalInt.of(attempts);
  }

  private static long time(String option, Duration given) {
    long time = Nanos.of(option, given);
    if (time < Nanos.MILLI) {
      throw Errors.invalid(
          option
              + " is 0 ms, so every process would run the job: write every(period).runOnce(job)"
              + " with the time between two runs, or use run for a plain lock");
    }
    return time;
  }
}
