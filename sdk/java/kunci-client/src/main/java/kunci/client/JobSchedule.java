package kunci.client;

import java.time.ZoneId;
import java.time.ZoneOffset;

/** When a job is to succeed. */
sealed interface JobSchedule {
  /** What it adds to the line of an acquire. */
  String field();

  /** Only the server evaluates the expression and the zone. */
  record Calendar(String cron, String tz) implements JobSchedule {
    /** Returns the name of a zone in the IANA database. */
    static String nameOf(ZoneId zone) {
      if (ZoneId.getAvailableZoneIds().contains(zone.getId())) {
        return zone.getId();
      }
      if (zone.normalized().equals(ZoneOffset.UTC)) {
        return "UTC";
      }
      throw Errors.invalid(
          "the time zone "
              + zone
              + " is a fixed offset without an IANA name: give the job a named zone, such as"
              + " tz(\"Europe/Berlin\"), or tz(\"Etc/GMT-2\") for two hours ahead of UTC all year");
    }

    @Override
    public String field() {
      return " cron=" + Coding.encode(cron) + " tz=" + Coding.encode(tz);
    }
  }

  /** A start with a terminal may be a test by hand, which must not move the schedule. */
  record Every(long period, boolean hasTerminal) implements JobSchedule {
    @Override
    public String field() {
      return " every=" + Coding.seconds(period) + (hasTerminal ? " terminal=true" : "");
    }
  }

  record AtLeast(long time) implements JobSchedule {
    @Override
    public String field() {
      return " at_least=" + Coding.seconds(time);
    }
  }
}
