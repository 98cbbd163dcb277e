//! The stated limits of holders. Each one excuses exactly one failure, with a sentence that is on the holder's page.

use super::judge::BrokenPromise;
use serde::Deserialize;

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct StatedLimit {
    /// Their whole names. The failure has to show in each of them.
    #[serde(default)]
    pub(super) disturbances: Vec<String>,
    /// Disturbances in which the failure is a rare race, and so need not show.
    #[serde(default)]
    pub(super) races: Vec<String>,
    /// The texts that a fault of the search has in its name. The failure has to show in one such fault.
    fault: Option<Vec<String>>,
    /// The ways that have this limit, if not all of the file have it.
    pub(super) ways: Option<Vec<String>>,
    /// The promise and the judge's whole text, such as `Turn: b exited with 77`.
    pub(super) breaks: String,
    /// A part of the program's error message.
    #[serde(default)]
    message: String,
    /// Without it, the work may never stop.
    overlap_ms_max: Option<u64>,
    /// The page of its holder.
    #[serde(skip)]
    pub(super) page: String,
    pub(super) sentence: String,
}

impl StatedLimit {
    pub(super) fn excuses(&self, broken: &BrokenPromise) -> bool {
        self.breaks == broken.name()
            && broken.detail.contains(&self.message)
            && self.overlap_ms_max.is_none_or(|most| broken.overlap.as_millis() <= most.into())
            && self.is_on_its_page()
    }

    pub(super) fn is_of_search(&self) -> bool {
        self.fault.is_some()
    }

    pub(super) fn names_fault(&self, title: &str) -> bool {
        self.fault.as_ref().is_some_and(|texts| texts.iter().all(|text| title.contains(text)))
    }

    fn is_on_its_page(&self) -> bool {
        let page = std::fs::read_to_string(kunci_harness::root().join(&self.page)).unwrap_or_default();
        page.split_whitespace().collect::<Vec<_>>().join(" ").contains(&self.sentence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::judge::HolderPromise;
    use crate::table::{disturbance, holder};
    use std::time::Duration;

    #[test]
    fn each_limit_is_on_its_page_and_names_cells_that_exist() {
        let rows = disturbance::read_all().unwrap();
        for holder in holder::read_all().unwrap() {
            for limit in &holder.limits {
                assert!(limit.is_on_its_page(), "{} lacks: {}", limit.page, limit.sentence);
                let names_cells = !limit.disturbances.is_empty() || !limit.races.is_empty();
                assert!(limit.is_of_search() || names_cells, "{}", limit.sentence);
                for name in limit.disturbances.iter().chain(&limit.races) {
                    let exists = rows.iter().any(|row| row.name == *name && row.applies_to(&holder));
                    assert!(exists, "{}: {name}", holder.name);
                }
            }
        }
    }

    #[test]
    fn a_limit_excuses_no_other_failure_of_its_promise() {
        let mut limits = holder::read_all().unwrap().into_iter().flat_map(|holder| holder.limits);
        let limit = limits.find(|limit| limit.sentence.contains("the exit code is 77")).unwrap();
        let turn = |how: &str| BrokenPromise::new(HolderPromise::Turn, how.to_owned());
        let stated = turn("b exited with 77");

        assert!(limit.excuses(&stated));
        for other in ["b still waits", "b exited with 7", "a exited with 77"] {
            assert!(!limit.excuses(&turn(other)), "{other}");
        }
        assert!(!StatedLimit { message: "full".to_owned(), ..limit.clone() }.excuses(&stated));
        let long = BrokenPromise { overlap: Duration::from_secs(1), ..stated };
        assert!(!StatedLimit { overlap_ms_max: Some(999), ..limit }.excuses(&long));
    }
}
