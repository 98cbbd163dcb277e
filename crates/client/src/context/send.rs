//! Sends a request to the cell that can decide it, within the client's timeouts.

use crate::cells::cancel::{OpenRequest, UnclaimedGrant};
use crate::cells::{CellClient, CellRoute};
use crate::context::ClientContext;
use crate::error::{Certainty, Error, ErrorKind};
use crate::protocol::request::{AcquireOne, Request};
use crate::protocol::response::Decision;
use crate::retry::configured::{Repeats, RepeatsEnd};
use futures::future::BoxFuture;
use kunci_process::Moment;
use std::pin::pin;
use std::sync::Arc;

/// A decision, when its request was sent, and the cell that was asked.
type DecisionOfCell = (Decision, Moment, Arc<CellClient>);

impl ClientContext {
    /// Repeats a request until a server decides it. Returns the decision, and when the deciding attempt was sent.
    pub(crate) async fn send(&self, request: &Request) -> Result<(Decision, Moment), Error> {
        let suits_any_node = matches!(request, Request::Call(call) if call.is_about_locks());
        if !(suits_any_node && self.has_only_stand_ins()) {
            match self.send_to_owner(request).await {
                // An idle native connection takes longer than a call to notice that its node is gone.
                Err(error)
                    if *error.kind() == ErrorKind::Unreachable
                        && error.certainty() == Certainty::NotApplied
                        && suits_any_node
                        && !self.stand_ins().is_empty() => {}
                decided => return decided.map(|(decision, sent_at, _)| (decision, sent_at)),
            }
        }
        self.runtime.inside(Box::pin(self.send_to_stand_ins(request))).await
    }

    /// As [`Self::send`], and also returns the cell that was asked last.
    pub(crate) fn send_to_owner<'a>(
        &'a self,
        request: &'a Request,
    ) -> BoxFuture<'a, Result<DecisionOfCell, Error>> {
        Box::pin(async move {
            let mut repeats = Repeats::new(&self.retry, CellRoute::to(&self.cells, request.resource()));
            let decided = self.runtime.inside(pin!(self.follow_route(&mut repeats, request))).await;
            let (decision, sent_at) =
                if request.is_read() { decided.map_err(Error::not_applied) } else { decided }?;
            // An unanswered attempt could still reach a server, and get a grant that nobody waits for.
            if let (Request::Acquire(acquire, _), Decision::Refused(_)) = (request, &decision)
                && repeats.certainty() == Certainty::Unknown
            {
                let AcquireOne { locks, owner, request_id, .. } = acquire.clone();
                let (resource, unclaimed) = (locks.first().clone(), UnclaimedGrant::Release);
                let (cells, cell) = (self.cells.clone(), repeats.route.cell.clone());
                OpenRequest { cells, cell, resource, owner, request_id, unclaimed, session: None }
                    .cancel_in_background();
            }
            Ok((decision, sent_at, repeats.route.cell))
        })
    }

    /// As [`Self::send`], for a request that only this cell can decide. Nothing is cancelled.
    pub(crate) fn send_in_cell<'a>(
        &'a self,
        cell: &Arc<CellClient>,
        request: &'a Request,
    ) -> BoxFuture<'a, Result<(Decision, Moment), Error>> {
        let route = CellRoute::from_cell(&self.cells, cell.clone(), None);
        Box::pin(async move { self.follow_route(&mut Repeats::new(&self.retry, route), request).await })
    }

    async fn follow_route(
        &self,
        repeats: &mut Repeats<'_, CellRoute<'_>>,
        request: &Request,
    ) -> Result<(Decision, Moment), Error> {
        loop {
            let cell = repeats.route.cell.clone();
            match repeats.ask(self.links_for(&cell, request), request).await? {
                RepeatsEnd::Decided(decision, sent_at) => return Ok((decision, sent_at)),
                RepeatsEnd::Rerouted => {}
            }
            repeats.pause().await;
        }
    }
}
