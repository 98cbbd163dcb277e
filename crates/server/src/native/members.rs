//! Tells a connection's client the addresses of the members: after its hello, and whenever they change.

use super::connections::{NativeConnections, at};
use crate::service::CallSource;
use kunci_api::native::{Outcome, ServerLine, VERSION_WITH_SESSIONS};
use kunci_core::access::AccessNeed;
use tokio::sync::watch;

/// A connection's subscription to the members.
#[derive(Default)]
pub(super) enum MemberWatch {
    /// The client hasn't announced that it knows such notifications.
    #[default]
    Unsubscribed,
    /// It has, and hasn't been told yet.
    Wanted,
    Subscribed(watch::Receiver<Vec<String>>),
}

impl MemberWatch {
    /// Each answer to a hello begins the subscription anew, if its protocol version has it.
    pub(super) fn of_answer(&mut self, outcome: &Outcome) {
        if let Outcome::Welcome(welcome) = outcome {
            *self = if welcome.version >= VERSION_WITH_SESSIONS { Self::Wanted } else { Self::Unsubscribed };
        }
    }

    /// Waits for addresses that the client hasn't been told, and returns their line. Cancel-safe.
    pub(super) async fn next(&mut self, shared: &NativeConnections, source: &CallSource) -> ServerLine {
        #[cfg(kunci_inject)]
        if kunci_replica::injected::is(kunci_replica::injected::Bug::MembersAnnouncedOnce)
            && matches!(self, Self::Subscribed(_))
        {
            return std::future::pending().await;
        }
        if let Self::Wanted = self {
            let mut changes = shared.service.wait().await.client_addresses();
            changes.mark_changed();
            *self = Self::Subscribed(changes);
        }
        if let (Self::Subscribed(changes), Some(service)) = (self, shared.service.get()) {
            while changes.changed().await.is_ok() {
                let addresses = changes.borrow_and_update().clone();
                // The client of a lone node is connected to it already, maybe through a proxy that it shouldn't go around.
                if addresses.len() > 1 && service.allows_here(source, &AccessNeed::AnyCaller) {
                    return ServerLine::Members(addresses, at(shared.position()));
                }
            }
        }
        std::future::pending().await
    }
}
