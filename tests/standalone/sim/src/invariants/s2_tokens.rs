//! S2: tokens grow, cluster-wide and for ever, in the clients' answers. Every token that a protected store got is
//! the fence epoch of a committed grant to its writer.

use super::{Evidence, Violation};
use kunci_core::event::ResourceChange;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = case.breaches_of("S2");
    found.extend(written_under_grants(case));
    found
}

pub(super) fn written_under_grants(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = Vec::new();
    for write in case.gathered.writes.iter().map(|write| &write.sent) {
        if let Some(happened) = case.committed.grant(write.grant_token, &write.held_name) {
            let is_grant = happened.is_some_and(|happened| {
                matches!(happened.change, ResourceChange::Granted { fence_epoch, .. } if fence_epoch.get() == write.token) && happened.owner == write.who
            });
            if !is_grant {
                let text = format!(
                    "{} wrote to {} under token {}, which is no grant to it",
                    write.who, write.resource, write.token
                );
                found.push(Violation::new(text, &[]));
            }
        }
    }
    found
}
