//! Formats one screen as plain text without escape sequences, for pipes and simple terminals.

use super::keys::Tab;
use super::model::Model;
use super::words;
use crate::output::table;
use kunci_process::Moment;

/// How many rows of each list are printed.
const ROWS_MAX: usize = 20;

/// The model as text.
pub(super) fn text(model: &Model, now: Moment) -> String {
    let mut text = words::title(model, now);
    for alarm in model.alarms(now) {
        text.push_str(&format!("\n! {alarm}"));
    }
    let rows: Vec<_> = model.rows(now).iter().map(|row| words::node(row).to_vec()).collect();
    text.push_str(&format!("\n\n{}\n\n", table(&words::NODES, &rows)));
    for words in words::totals(&model.totals(now)).chunks(4) {
        text.push_str(&format!("{}\n", words.join(" · ")));
    }
    for tab in [Tab::Locks, Tab::Hot, Tab::Expiring] {
        let list = words::list(model, tab, now);
        // Empty lists are left out, except the list of locks.
        if list.is_empty() && tab != Tab::Locks {
            continue;
        }
        let rest = list.len().saturating_sub(ROWS_MAX);
        let rows: Vec<_> =
            list.iter().take(ROWS_MAX).map(|(lock, left)| words::lock(lock, *left).to_vec()).collect();
        text.push_str(&format!("\n{}\n", tab.name()));
        match (rows.is_empty(), &model.locks.trouble) {
            (true, Some(why)) => text.push_str(&format!("not read: {why}\n")),
            (true, None) => text.push_str("nothing is held or waited for\n"),
            (false, _) => text.push_str(&format!("{}\n", table(&words::LOCKS, &rows))),
        }
        if rest > 0 {
            text.push_str(&format!("and {rest}{} more\n", if model.has_more { " or" } else { "" }));
        }
    }
    text
}
