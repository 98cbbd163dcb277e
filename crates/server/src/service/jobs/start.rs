//! Completes the start of a job and the release of its run with the time of day, and with the scheduled time.

use crate::calendar::{BadCalendar, ParsedCalendar};
use crate::service::Service;
use kunci_api::wire::Invalid;
use kunci_core::FeatureLevel;

use kunci_core::job::{JobStart, Occurrence};
use kunci_types::{Calendar, JobOptions};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// How many calendars keep their last result. Beyond that, all are evaluated anew.
const CALENDARS_MAX: usize = 16_384;

/// The last result of each calendar, since all hosts of a job start it at about the same time.
#[derive(Default)]
pub(in crate::service) struct Occurrences(Mutex<HashMap<Calendar, (u64, Occurrence)>>);

impl Occurrences {
    fn at(&self, calendar: &Calendar, at_ms: u64) -> Result<Occurrence, BadCalendar> {
        let known = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let last = known().get(calendar).copied();
        if let Some((_, last)) = last.filter(|(since_ms, last)| (*since_ms..last.ends_ms).contains(&at_ms)) {
            return Ok(last);
        }
        let occurrence = ParsedCalendar::parse(calendar)?.occurrence_at(at_ms)?;
        let mut known = known();
        if known.len() >= CALENDARS_MAX {
            known.clear();
        }
        known.insert(calendar.clone(), (at_ms.min(occurrence.scheduled.ms), occurrence));
        Ok(occurrence)
    }
}

impl Service {
    /// Whether jobs have calendars and causes, and closing times go by the time of day.
    pub(in crate::service) fn has_schedules(&self) -> bool {
        self.replica.local_view(|table| table.feature_level() >= FeatureLevel::SCHEDULES).value
    }

    /// # Errors
    /// When the calendar can't be used.
    pub(in crate::service) fn job_start(
        &self,
        options: &JobOptions,
        time_of_day_ms: u64,
    ) -> Result<JobStart, Invalid> {
        let occurrence = options.schedule.calendar().map(|calendar| match options.is_again {
            // A repeat is for a time that has come, however near the next one is.
            true => ParsedCalendar::parse(calendar)?.latest_at(time_of_day_ms),
            false => self.occurrences.at(calendar, time_of_day_ms),
        });
        let occurrence = occurrence
            .transpose()
            .map_err(|bad| Invalid::Value { field: bad.field.to_owned(), text: bad.to_string() })?;
        // The user hasn't asked for the terminal to count, so a lower level is no reason to refuse the start.
        let has_terminal = options.has_terminal && self.has_schedules();
        Ok(JobStart { options: JobOptions { has_terminal, ..options.clone() }, time_of_day_ms, occurrence })
    }
}
