package kunci.client;

import java.time.Duration;
import java.time.ZoneId;
import java.util.Objects;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.stream.Stream;

/** The options of a job as the caller gave them, unchecked. Null means that one wasn't given. */
record JobChoices(
    String cron,
    String tz,
    Duration every,
    Integer attempts,
    Duration retryAfter,
    boolean isAgain,
    boolean failsIfBusy) {
  static final JobChoices NONE = new JobChoices(null, null, null, null, null, false, false);

  private static final int ATTEMPTS_MAX = 1_000;

  JobChoices withCron(String value) {
    return new JobChoices(value, tz, every, attempts, retryAfter, isAgain, failsIfBusy);
  }

  JobChoices withTz(String value) {
    return new JobChoices(cron, value, every, attempts, retryAfter, isAgain, failsIfBusy);
  }

  JobChoices withEvery(Duration value) {
    return new JobChoices(cron, tz, value, attempts, retryAfter, isAgain, failsIfBusy);
  }

  JobChoices withAttempts(int value) {
    return new JobChoices(cron, tz, every, value, retryAfter, isAgain, failsIfBusy);
  }

  JobChoices withRetryAfter(Duration value) {
    return new JobChoices(cron, tz, every, attempts, value, isAgain, failsIfBusy);
  }

  JobChoices again() {
    return new JobChoices(cron, tz, every, attempts, retryAfter, true, failsIfBusy);
  }

  JobChoices failIfBusy() {
    return new JobChoices(cron, tz, every, attempts, retryAfter, isAgain, true);
  }

  /** Returns what the job's start asks for. {@code atLeast} may be null. */
  Claim.Start check(Duration atLeast, Claim mode) {
    if (!mode.isExclusive()) {
      throw Errors.invalid(
          "a job that runs once needs an exclusive lock, or several processes would run it: leave"
              + " out shared and permits");
    }
    OptionalLong pause =
        retryAfter == null
            ? OptionalLong.empty()
            : OptionalLong.of(Nanos.of("retryAfter", retryAfter));
    return new Claim.Start(checkSchedule(atLeast), checkAttempts(), pause, isAgain);
  }

  /** A plain lock would ignore the schedule, so every process would do the work. */
  void checkUnscheduled() {
    if (cron != null
        || tz != null
        || every != null
        || attempts != null
        || retryAfter != null
        || isAgain) {
      throw Errors.invalid(
          "cron, tz, every, attempts, retryAfter and again are options of a job: call runOnce, or"
              + " leave them out for a plain lock");
    }
  }

  private JobSchedule checkSchedule(Duration atLeast) {
    if (Stream.of(cron, every, atLeast).filter(Objects::nonNull).count() > 1) {
      String kept = cron != null ? "cron(expression)" : "every(period)";
      throw Errors.invalid(
          "a job has only one of cron, every and atLeast: write " + kept + ".runOnce(job)");
    }
    if (cron != null) {
      String zone = tz != null ? tz : JobSchedule.Calendar.nameOf(ZoneId.systemDefault());
      return new JobSchedule.Calendar(Names.cron(cron), Names.zone(zone));
    }
    if (tz != null) {
      throw Errors.invalid("tz is the zone of a calendar: add cron, or leave tz out");
    }
    if (every != null) {
      return new JobSchedule.Every(time("every", every), Terminal.isPresent());
    }
    if (atLeast == null) {
      throw Errors.invalid(
          "the job has no schedule, so every process would run it: write"
              + " cron(expression).runOnce(job), every(period).runOnce(job) or runOnce(atLeast,"
              + " job)");
    }
    return new JobSchedule.AtLeast(time("atLeast", atLeast));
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
