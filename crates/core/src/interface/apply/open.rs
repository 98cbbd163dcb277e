//! Open: an operator ends a closure, or the time for which a release has kept a resource closed. Its job can then run again.

use crate::records::command::OpenResources;
use crate::records::event::EventKind;
use crate::records::holding::Holdings;
use crate::records::reply::OpenReply;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{ResourceName, ResourceScope};

impl LockTable {
    pub(super) fn open(&mut self, effects: &mut Effects, open: &OpenResources) -> OpenReply {
        match open {
            OpenResources::Closure { id, scope } => {
                if self.open_range(effects, id, scope) {
                    return OpenReply::Opened;
                }
                if self.head.closures.get(id).is_none_or(|closure| closure.scope != *scope) {
                    return OpenReply::NotClosed;
                }
                self.end_closure(effects, id);
                OpenReply::Opened
            }
            OpenResources::Resource(resource) => self.open_resource(effects, resource),
        }
    }

    fn open_resource(&mut self, effects: &mut Effects, resource: &ResourceName) -> OpenReply {
        let holdings = self.store.holdings(resource).into_iter().flat_map(Holdings::iter);
        let delays: Vec<_> = holdings.filter(|holding| holding.stays_closed()).cloned().collect();
        // All these holdings cover the same resources, because a holding of several resources is exclusive.
        let of_job = self.reopen_job(resource).then(|| resource.clone().into());
        let Some(locks) = delays.first().map(|delay| &delay.terms.locks).or(of_job.as_ref()) else {
            return OpenReply::NotClosed;
        };
        self.reopen_job(locks.first());
        for delay in &delays {
            self.store.set_holding(locks, delay.token, None);
        }
        for resource in locks.resources() {
            self.add_event(
                effects,
                EventKind::Opened { scope: ResourceScope::Resource(resource.clone()), id: None },
            );
        }
        self.hand_off(effects, locks);
        OpenReply::Opened
    }
}
