//! Turns records that are only hidden into errors that can be retried, so that no read shows them as absent.

use super::keys::not_done;
use super::{AdmittedCall, Refused, Service};
use kunci_api::wire::Problem;
use kunci_core::Snapshot;
use kunci_core::cell::Misplaced;
use kunci_core::key::{KeyRefusal, KeySelection};
use kunci_core::view::View;
use kunci_replica::LogAnswer;
use kunci_types::{ResourceName, Revision};

impl Service {
    /// As [`Self::read`], about the names that begin with `prefix`. None of them may be hidden at the instant of the read.
    pub(super) async fn read_under<T>(
        &self,
        admitted: &AdmittedCall,
        prefix: &str,
        view: impl FnOnce(&View<'_>) -> T,
    ) -> Result<LogAnswer<T>, Box<Refused>> {
        self.read_unless(admitted, |table| hidden_by_cell(prefix, table.hidden_under(prefix)), view).await
    }

    /// As [`Self::read`], but fails if `hidden` finds a reason at the instant of the read.
    pub(super) async fn read_unless<T>(
        &self,
        admitted: &AdmittedCall,
        hidden: impl FnOnce(&View<'_>) -> Option<KeyRefusal>,
        view: impl FnOnce(&View<'_>) -> T,
    ) -> Result<LogAnswer<T>, Box<Refused>> {
        let answered = self.read(admitted, |table| (hidden(table), view(table))).await?;
        match &answered.value.0 {
            Some(why) => Err(self.refused_at(not_done(self, why), &answered)),
            None => Ok(answered.map(|(_, value)| value)),
        }
    }

    /// Refuses a watch of etcd's keys that would miss changes. A node that hasn't reached `revision` yet can't tell.
    pub(crate) fn check_shows_watched(
        &self,
        keys: &KeySelection,
        revision: Revision,
    ) -> Result<(), Box<Problem>> {
        // The other prefixes may be those of Redis channels, which every cell has.
        let KeySelection::OfEtcd(_) = keys else { return self.check_cell_of_watch(keys, revision) };
        let checked = self.replica.local_view(|table| table.check_shows_selection(keys));
        match checked.value {
            Err(why) if checked.revision >= revision => Err(not_done(self, &why).into()),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// As [`Self::frozen_state`], if that state shows all of these keys.
    pub(crate) fn frozen_state_of(&self, keys: &KeySelection) -> Result<(Snapshot, Revision), Box<Problem>> {
        let read =
            self.replica.local_view(|table| table.check_shows_selection(keys).map(|()| table.snapshot()));
        Ok((read.value.map_err(|why| not_done(self, &why))?, read.revision))
    }
}

/// The refusal of a read of the names that begin with `prefix`, if there is a reason.
pub(super) fn hidden_by_cell(prefix: &str, why: Option<Misplaced>) -> Option<KeyRefusal> {
    why.map(|why| KeyRefusal::Misplaced(ResourceName::from_log(prefix), why))
}

/// The refusal of any read in a cell that isn't confirmed.
pub(super) fn unconfirmed(table: &View<'_>) -> Option<KeyRefusal> {
    hidden_by_cell("", table.federation().filter(|view| !view.is_confirmed()).map(|_| Misplaced::Unconfirmed))
}
