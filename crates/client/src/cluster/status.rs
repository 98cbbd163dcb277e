//! Reads the cluster's status from the node that knows best.
//!
//! Every node answers `GET /cluster`, even one that is empty, removed or cut off. Such a node doesn't speak for its cluster.

use crate::calls::ClusterCalls;
use crate::error::Error;
use crate::protocol::http_call::HttpCall;
use crate::protocol::request::Request;
use crate::protocol::response::{Decision, json};
use futures::StreamExt as _;
use kunci_api::wire::{ClusterBody, VerdictReason};
use std::pin::pin;

/// What an answer knows of the cluster, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StatusWorth {
    NoCluster,
    /// Only a node with a cluster refuses a caller.
    Refusal,
    Removed,
    Member,
    KnowsLeader,
}

impl StatusWorth {
    fn of(answer: &Result<ClusterBody, Error>) -> Self {
        match answer {
            Err(_) => Self::Refusal,
            Ok(status) if status.cluster_id.is_none() => Self::NoCluster,
            Ok(status) if status.verdict.has(VerdictReason::Removed) => Self::Removed,
            Ok(status) if status.verdict.knows_leader() => Self::KnowsLeader,
            Ok(_) => Self::Member,
        }
    }
}

impl ClusterCalls {
    /// As [`Cluster::status`](super::Cluster::status), but returns the response body.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn status(&self) -> Result<ClusterBody, Error> {
        let first = self.0.call(HttpCall::get("/cluster")).await;
        let is_unanswered = first.as_ref().is_err_and(|error| error.code().is_none());
        let context = self.0.context();
        if is_unanswered || StatusWorth::of(&first) == StatusWorth::KnowsLeader || context.servers.len() < 2 {
            return first;
        }
        context.runtime.inside(Box::pin(self.best_status(first))).await
    }

    async fn best_status(&self, mut best: Result<ClusterBody, Error>) -> Result<ClusterBody, Error> {
        let links = &self.0.context().http;
        // The addresses may lead to several cells, and a healthy one mustn't hide the outage of another.
        let cell = best.as_ref().ok().and_then(|first| first.cluster_id.clone());
        let cell = cell.filter(|_| self.0.is_in_federation());
        let request = Request::Call(self.0.addressed(HttpCall::get("/cluster")));
        let mut answers = pin!(links.ask_each(&request));
        while StatusWorth::of(&best) < StatusWorth::KnowsLeader
            && let Some((server, decision)) = answers.next().await
        {
            let answer = match decision {
                Decision::Body(body) => json::<ClusterBody>(&body).map_err(Error::unreadable),
                Decision::Refused(problem) => Err(Error::refused(*problem)),
                _ => continue,
            };
            let is_of_other_cell = cell.is_some() && answer.as_ref().is_ok_and(|one| one.cluster_id != cell);
            if !is_of_other_cell && StatusWorth::of(&answer) > StatusWorth::of(&best) {
                links.prefer(&server);
                best = answer;
            }
        }
        best
    }
}
