//! The dialect of expressions, and their times around changes of daylight saving.

use super::*;

fn parsed(cron: &str, tz: &str) -> Result<ParsedCalendar, BadCalendar> {
    ParsedCalendar::parse(&Calendar::from_log(cron, tz))
}

fn ms(time: &str) -> u64 {
    time.parse::<Timestamp>().unwrap().as_millisecond().unsigned_abs()
}

/// The times after `from`, without their year and seconds. Each must also be what a search backwards finds.
fn times(cron: &str, tz: &str, from: &str, count: usize) -> String {
    let calendar = parsed(cron, tz).unwrap();
    let mut last = calendar.latest_at(ms(from)).unwrap();
    let next = |_| {
        let next = calendar.latest_at(last.next_ms).unwrap();
        assert_eq!((next.previous_ms, next.scheduled.ms), (last.scheduled.ms, last.next_ms), "{cron}");
        last = next;
        let text = text_of(next.scheduled);
        format!("{}{}", &text[5..16], &text[19..])
    };
    (0..count).map(next).collect::<Vec<_>>().join(" ")
}

#[test]
fn days_follow_the_rules_of_cron() {
    for (cron, expected) in [
        ("0 5 13 * FRI", "01-08T05:00Z 01-13T05:00Z 01-15T05:00Z"),
        ("0 5 */2 * fri", "01-15T05:00Z 01-29T05:00Z 02-05T05:00Z"),
        ("0 5 1-7 * */7", "01-03T05:00Z 02-07T05:00Z 03-07T05:00Z"),
        ("0 5 1-7 * +MON", "01-04T05:00Z 02-01T05:00Z 03-01T05:00Z"),
        ("0 5 * * 6-7", "01-03T05:00Z 01-09T05:00Z 01-10T05:00Z"),
        ("0 5 * * sat-sun", "01-03T05:00Z 01-09T05:00Z 01-10T05:00Z"),
        ("0 0 1 */3 *", "04-01T00:00Z 07-01T00:00Z 10-01T00:00Z"),
        ("0 0 29 2 *", "02-29T00:00Z 02-29T00:00Z 02-29T00:00Z"),
        ("0 0 L * *", "01-31T00:00Z 02-28T00:00Z 03-31T00:00Z"),
        ("@weekly", "01-10T00:00Z 01-17T00:00Z 01-24T00:00Z"),
        ("*/90 * * * *", "01-03T01:00Z 01-03T02:00Z 01-03T03:00Z"),
        ("05 04 * * *", "01-03T04:05Z 01-04T04:05Z 01-05T04:05Z"),
        ("0 5/25 * ? * *", "01-03T00:05Z 01-03T00:30Z 01-03T00:55Z"),
    ] {
        assert_eq!(times(cron, "UTC", "2027-01-03T00:00Z", 3), expected, "{cron}");
    }
}

#[test]
fn a_time_that_daylight_saving_skips_is_due_right_after_the_gap() {
    for (cron, expected) in [
        ("30 2 * * *", "03-14T03:00-04:00 03-15T02:30-04:00"),
        ("0 2,3 * * *", "03-14T03:00-04:00 03-15T02:00-04:00"),
        ("30 */2 * * *", "03-14T03:00-04:00 03-14T04:30-04:00"),
        ("30 * * * *", "03-14T03:30-04:00 03-14T04:30-04:00"),
    ] {
        assert_eq!(times(cron, "America/New_York", "2027-03-14T01:45-05:00", 2), expected, "{cron}");
    }
    assert_eq!(
        times("@daily", "America/Santiago", "2027-09-04T12:00Z", 2),
        "09-05T01:00-03:00 09-06T00:00-03:00"
    );
}

#[test]
fn a_repeated_hour_has_a_fixed_time_once_and_a_job_of_every_hour_twice() {
    for (cron, expected) in [
        ("30 1 * * *", "11-07T01:30-04:00 11-08T01:30-05:00 11-09T01:30-05:00"),
        ("30 1-2 * * *", "11-07T01:30-04:00 11-07T02:30-05:00 11-08T01:30-05:00"),
        ("30 * * * *", "11-07T01:30-04:00 11-07T01:30-05:00 11-07T02:30-05:00"),
        ("30 0-23 * * *", "11-07T01:30-04:00 11-07T01:30-05:00 11-07T02:30-05:00"),
        ("*/40 1 * * *", "11-07T01:00-04:00 11-07T01:40-04:00 11-07T01:00-05:00"),
    ] {
        assert_eq!(times(cron, "America/New_York", "2027-11-07T00:45-04:00", 3), expected, "{cron}");
    }
}

#[test]
fn a_start_counts_for_the_coming_time_within_five_minutes_and_a_quarter_of_the_gap() {
    for (cron, at, scheduled) in [
        ("0 5 * * *", "2027-01-10T04:54:59.999Z", "2027-01-09T05:00:00Z"),
        ("0 5 * * *", "2027-01-10T04:55:00Z", "2027-01-10T05:00:00Z"),
        ("0 5 * * *", "2027-01-10T23:00:00Z", "2027-01-10T05:00:00Z"),
        ("* * * * *", "2027-01-10T04:59:44.999Z", "2027-01-10T04:59:00Z"),
        ("* * * * *", "2027-01-10T04:59:45Z", "2027-01-10T05:00:00Z"),
        ("*/20 * * * * *", "2027-01-10T05:00:16Z", "2027-01-10T05:00:20Z"),
    ] {
        let found = parsed(cron, "UTC").unwrap().occurrence_at(ms(at)).unwrap();
        assert_eq!(text_of(found.scheduled), scheduled, "{cron} at {at}");
    }
}

#[test]
fn a_job_is_overdue_an_hour_or_half_a_gap_after_the_next_time_at_which_cron_starts_it() {
    for (cron, at, overdue) in [
        ("0 6-21/3 * * *", "2027-01-10T21:00-05:00", "2027-01-11T07:00-05:00"),
        ("*/10 9-17 * * 1-5", "2027-01-08T17:50-05:00", "2027-01-11T09:05-05:00"),
        ("30 2 * * *", "2027-03-13T02:30-05:00", "2027-03-14T04:00-04:00"),
        ("30 */2 * * *", "2027-03-14T00:30-05:00", "2027-03-14T05:15-04:00"),
        ("0-59 0-59 0-23 * * *", "2027-11-07T01:59:59-04:00", "2027-11-07T02:00:00.5-05:00"),
    ] {
        let found = parsed(cron, "America/New_York").unwrap().occurrence_at(ms(at)).unwrap();
        assert_eq!(found.overdue_ms, ms(overdue), "{cron}");
    }
}

#[test]
fn two_ways_to_write_the_same_times_have_one_pattern() {
    let pattern = |cron| parsed(cron, "UTC").unwrap().expression.pattern();
    assert_eq!(pattern("@daily"), pattern("0 0 0 * * ?"));
    assert_eq!(pattern("*/30 5 * * 1-5"), pattern("0,30 5 * * mon-fri"));
    assert_ne!(pattern("0 5 * * *"), pattern("0 5 * * 1-5"));
}

#[test]
fn a_bad_calendar_is_refused_with_what_to_write() {
    for (cron, tz, why) in [
        ("", "UTC", "it has 0 fields: expected minute, hour"),
        ("0 5 * *", "UTC", "it has 4 fields"),
        ("0 0 5 * * ? 2027", "UTC", "it has 7 fields"),
        ("0 5 * * * root", "UTC", "its day of the week is root"),
        ("0 24 * * *", "UTC", "its hour is 24: expected 0 to 23"),
        ("0 22-2 * * *", "UTC", "a rising range"),
        ("*/0 * * * *", "UTC", "its minute is"),
        ("H 5 * * *", "UTC", "its minute is H"),
        ("0~30 5 * * *", "UTC", "write the first time"),
        ("0 0 30 2 *", "UTC", "it never fires"),
        ("0 0 31 4,6 *", "Europe/Berlin", "it never fires"),
        // Each of its times lies in the hour that daylight saving skips, so cron never starts it.
        ("* 2 8-14 3 */7", "America/New_York", "it never fires"),
        ("@reboot", "UTC", "give the job a period"),
        ("@every 1h", "UTC", "give the job that period"),
        ("@nightly", "UTC", "expected @hourly"),
        ("CRON_TZ=UTC 0 5 * * *", "UTC", "an option of its own"),
        ("0 5 * * *", "Berlin", "such as Europe/Berlin"),
        ("0 5 * * *", "UTC+2", "such as Europe/Berlin"),
        ("0 5 * * *", "Etc/Unknown", "such as Europe/Berlin"),
    ] {
        let error = parsed(cron, tz)
            .and_then(|calendar| calendar.occurrence_at(ms("2027-01-10T00:00Z")))
            .unwrap_err();
        assert!(error.to_string().contains(why), "{cron}: {error}");
    }
}
