//! Finds the resources that stay closed after their last lease: by a lock-delay, a job that is done or a restore.

use crate::output::quoted;
use crate::text::duration::human;
use futures::future::try_join_all;
use kunci_api::wire::{ClosureBody, ListedBody};
use kunci_client::Error;
use kunci_client::unstable::PageRequest;
use kunci_client::unstable::wire::Calls;
use kunci_types::{ResourceName, ResourceScope};
use serde::Serialize;

const PAGE_LENGTH: u64 = 1_000;
/// How many resources are opened at a time.
const CONCURRENT_MAX: usize = 32;
/// How many resources are named to a person.
const SHOWN_MAX: usize = 10;
const AFTER_RESTORE: &str =
    "when no holder of the lost cluster can still be working, `kunci open RESOURCE` ends that";

/// The closed resources within a scope.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DelayedNames {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    still_delayed: Vec<ListedBody>,
    /// Why there may be more. A caller may open resources that it may not read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) not_listed: Option<String>,
    #[serde(skip)]
    is_in_federation: bool,
}

/// Names the opened resources that were held in a restored backup, if there are any.
pub(super) fn held_in_backup(names: &[String]) -> Option<String> {
    let shown: Vec<_> = names.iter().take(SHOWN_MAX).map(|name| quoted(name)).collect();
    let more = names.len() - shown.len();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    (!names.is_empty())
        .then(|| format!("the delays of what was held in a backup: {}{more}", shown.join(", ")))
}

fn is_closed_by_restore(lock: &ListedBody) -> bool {
    lock.closure.as_deref().is_some_and(ClosureBody::is_of_restore)
}

impl DelayedNames {
    pub(super) async fn find(calls: &Calls, scope: &ResourceScope) -> Self {
        let mut found = Self { is_in_federation: calls.is_in_federation(), ..Self::default() };
        found.not_listed = found.list(calls, scope).await.err().map(|error| error.to_string());
        found
    }

    async fn list(&mut self, calls: &Calls, scope: &ResourceScope) -> Result<(), Error> {
        let is_delayed = |lock: &ListedBody| lock.lock_delay_ms.is_some();
        let prefix = match scope {
            ResourceScope::Prefix(prefix) => prefix.to_string(),
            ResourceScope::Resource(name) => {
                self.still_delayed.extend(Some(calls.whole_status(name).await?.status).filter(is_delayed));
                return Ok(());
            }
        };
        let mut page = PageRequest { prefix: Some(prefix), after: None, limit: Some(PAGE_LENGTH) };
        loop {
            let listed = calls.list(&page).await?;
            self.still_delayed.extend(listed.locks.into_iter().filter(is_delayed));
            let Some(next) = listed.next else { return Ok(()) };
            page.after = Some(next);
        }
    }

    /// Whether a restore keeps one of them closed.
    pub(super) fn has_restored(&self) -> bool {
        self.still_delayed.iter().any(is_closed_by_restore)
    }

    /// Opens those that were held in a restored backup, and returns their names.
    pub(super) async fn open_restored(&mut self, calls: &Calls) -> Result<Vec<String>, Error> {
        let was_held = |closure: &ClosureBody| closure.is_of_restore() && closure.resource.is_some();
        let restored =
            self.still_delayed.extract_if(.., |lock| lock.closure.as_deref().is_some_and(was_held));
        let names: Vec<_> = restored.map(|lock| ResourceName::from_log(&lock.resource)).collect();
        for some in names.chunks(CONCURRENT_MAX) {
            try_join_all(some.iter().map(|name| calls.open_resource(name))).await?;
        }
        Ok(names.iter().map(ResourceName::to_string).collect())
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let line = |lock: &ListedBody| {
            let (name, left) = (quoted(&lock.resource), human(lock.lock_delay_ms.unwrap_or_default()));
            if lock.done {
                return format!("{name} is done for another {left}: a start with --again repeats the job");
            }
            let advice = match (is_closed_by_restore(lock), self.is_in_federation) {
                (false, _) if !lock.forced.is_empty() => "its forced holder may still work".to_owned(),
                (false, _) => "a lock-delay can't be ended".to_owned(),
                (true, false) => AFTER_RESTORE.to_owned(),
                (true, true) => {
                    format!("{AFTER_RESTORE}, with `--cell {}`", lock.cell.as_deref().unwrap_or("NAME"))
                }
            };
            format!("{name} stays closed for {left} after its last lease: {advice}")
        };
        let mut lines: Vec<_> = self.still_delayed.iter().take(SHOWN_MAX).map(line).collect();
        if let Some(more @ 1..) = self.still_delayed.len().checked_sub(SHOWN_MAX) {
            lines.push(format!("{more} more stay closed too; --json lists them"));
        }
        lines.extend(
            self.not_listed
                .iter()
                .map(|why| format!("it is unknown whether a delay keeps anything closed: {why}")),
        );
        lines
    }
}
