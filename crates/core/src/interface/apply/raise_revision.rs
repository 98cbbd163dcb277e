//! Raise revision: make every later token larger than a floor that the protected resources may have seen.

use crate::records::command::RaiseRevision;
use crate::records::event::{Event, EventKind};
use crate::records::reply::RaiseRevisionReply;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use kunci_types::Revision;

impl LockTable {
    pub(super) fn raise_revision(
        &mut self,
        effects: &mut Effects,
        raise: &RaiseRevision,
    ) -> RaiseRevisionReply {
        if raise.floor > Revision::FLOOR_MAX {
            return RaiseRevisionReply::TooHigh { max: Revision::FLOOR_MAX };
        }
        if raise.floor <= self.head.revision {
            return RaiseRevisionReply::AlreadyAbove;
        }
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::FloorIgnored) {
            return RaiseRevisionReply::Raised;
        }
        self.head.revision = raise.floor;
        effects.events.push(Event {
            revision: raise.floor,
            at: self.now(),
            place: effects.place(),
            kind: EventKind::RevisionRaised,
        });
        RaiseRevisionReply::Raised
    }
}
