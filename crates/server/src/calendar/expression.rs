//! Reads the expression of a crontab's line as cronie and Debian's cron do. The crate `croner` parses it.

use croner::parser::{CronParser, Seconds, Year};
use croner::{CronComponent, CronPattern, Weekday};
use jiff::civil::Date;
use std::hash::{Hash as _, Hasher as _};
use twox_hash::XxHash3_64;

const EXPECTED: &str =
    "expected minute, hour, day of the month, month and day of the week, such as `0 5 * * MON-FRI`";
const WEEKDAYS: [Weekday; 7] = [
    Weekday::Sunday,
    Weekday::Monday,
    Weekday::Tuesday,
    Weekday::Wednesday,
    Weekday::Thursday,
    Weekday::Friday,
    Weekday::Saturday,
];

/// The local times that an expression allows.
#[derive(Clone, Debug)]
pub(super) struct Expression {
    text: String,
    days: CronPattern,
    /// The hours, the minutes and the seconds, each in order.
    pub(super) clock: [Vec<u16>; 3],
    /// Whether its minute or its hour begins with `*`. cron starts such a job by whatever the clock shows, and makes up for no change
    /// of daylight saving.
    pub(super) is_wild: bool,
}

impl Expression {
    /// The error says why the text can't be used.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let fields: Vec<_> = text.split_whitespace().collect();
        let (is_wild, has_starred_day) = match fields[..] {
            [name] if name.eq_ignore_ascii_case("@reboot") => {
                return Err("it names no time: give the job a period instead of a calendar".to_owned());
            }
            [name, ..] if name.eq_ignore_ascii_case("@every") => {
                return Err("it is an interval: give the job that period instead of a calendar".to_owned());
            }
            [first, ..] if first.contains("TZ=") => {
                return Err("give its time zone as an option of its own".to_owned());
            }
            _ if text.contains('~') => {
                return Err(
                    "`~` lets each machine draw another time: write the first time of that range".to_owned()
                );
            }
            [name] if name.starts_with('@') => (name.eq_ignore_ascii_case("@hourly"), false),
            [minute, hour, day, _, weekday] | [_, minute, hour, day, _, weekday] => {
                let is_starred = |field: &str| field.starts_with('*');
                (is_starred(minute) || is_starred(hour), is_starred(day) || is_starred(weekday))
            }
            _ => {
                return Err(format!(
                    "it has {} fields: {EXPECTED}, with seconds in front if you need them",
                    fields.len()
                ));
            }
        };
        // cron lets either day suffice, unless one of them begins with `*`, as `*/2` does. Spring and Kubernetes take `5/10` for
        // `5-59/10`.
        let parser = CronParser::builder().seconds(Seconds::Optional).year(Year::Disallowed);
        let parser = parser.dom_and_dow(has_starred_day).sloppy_ranges(true).build();
        let days = parser.parse(text).map_err(|error| explain(&parser, &fields, &error))?.pattern;
        let clock = [&days.hours, &days.minutes, &days.seconds].map(CronComponent::values);
        if clock.iter().any(Vec::is_empty) {
            return Err(format!("`L` is only for days: {EXPECTED}"));
        }
        Ok(Self { text: text.to_owned(), days, clock, is_wild })
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn has_every_hour(&self) -> bool {
        self.clock[0].len() == 24
    }

    pub(super) fn allows(&self, date: Date) -> bool {
        let [month, day, weekday] =
            [date.month(), date.day(), date.weekday().to_sunday_zero_offset()].map(i8::unsigned_abs);
        self.days.month_match(month.into()) == Ok(true)
            && self.days.day_match(
                date.year().into(),
                month.into(),
                day.into(),
                WEEKDAYS[usize::from(weekday)],
            ) == Ok(true)
    }

    /// A hash of the values that its fields allow, however they are written.
    pub(super) fn pattern(&self) -> u64 {
        let mut hash = XxHash3_64::new();
        let days = [&self.days.days, &self.days.months, &self.days.days_of_week];
        (&self.clock, days.map(|field| (field.values(), field.has_modifiers()))).hash(&mut hash);
        hash.finish()
    }
}

/// Names the first field that the parser refuses even among stars, since its own errors don't.
fn explain(parser: &CronParser, fields: &[&str], error: &croner::CronError) -> String {
    const FIELDS: [(&str, &str); 6] = [
        ("second", "0 to 59"),
        ("minute", "0 to 59"),
        ("hour", "0 to 23"),
        ("day of the month", "1 to 31"),
        ("month", "1 to 12, or JAN to DEC"),
        ("day of the week", "0 to 7, or SUN to SAT"),
    ];
    if fields.len() == 1 {
        return "expected @hourly, @daily, @midnight, @weekly, @monthly, @yearly or @annually".to_owned();
    }
    let is_refused = |place: &usize| {
        let mut alone = vec!["*"; fields.len()];
        alone[*place] = fields[*place];
        parser.parse(&alone.join(" ")).is_err()
    };
    let Some(place) = (0..fields.len()).find(is_refused) else { return format!("{error}; {EXPECTED}") };
    let (name, values) = FIELDS[FIELDS.len() - fields.len() + place];
    let found = kunci_types::Quoted(fields[place]);
    format!(
        "its {name} is {found}: expected {values}, or `*`, a list, a rising range or a step, as in `1,3-5,*/2`"
    )
}
