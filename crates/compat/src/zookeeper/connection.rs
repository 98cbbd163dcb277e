//! Serves the requests of one connection in their order. One request to the leader is under way, with all consecutive calls.

use super::fault::{KeeperCode, Rejection, Served};
use super::handshake::SessionHandshake;
use super::request::{self, CallPurpose, KeeperRequest, RequestQueue, op};
use super::response::{put_code, put_notification, put_result};
use super::session::{KeeperSession, too_slow};
use super::watches::ConnectionWatches;
use super::wire::{JuteStream, REQUEST_BYTES_MAX};
use super::{ZooKeeperServer, four_letters};
use crate::DoorClient;
use kunci_core::key::tree::{CallOutcome, CallResult, TREE_OPERATIONS_MAX, TreeCall, TreeCalls};
use kunci_process::{BoxedStream, now, since, since_1970, timeout_at};
use kunci_types::{Owner, ResourceName, Revision};
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long a client has to connect and to authenticate.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(10);

pub(super) async fn serve(
    server: ZooKeeperServer,
    stream: BoxedStream,
    client: DoorClient,
    stop: CancellationToken,
) {
    let (server, client, mut stream) = (&server, &client, JuteStream::new(stream));
    let deadline = now() + HANDSHAKE_WITHIN;
    if stop.run_until_cancelled(four_letters::answer(server, client, &mut stream, deadline)).await
        != Some(Ok(()))
    {
        return;
    }
    let served = async {
        let handshake = Box::pin(SessionHandshake { server, client, stream: &mut stream, deadline }.run());
        let session = stop.run_until_cancelled(timeout_at(deadline, handshake)).await;
        let session = session.ok_or(Rejection::QUIET_END)?.map_err(|_| too_slow())??;
        let label =
            client.address.map_or_else(|| "zookeeper".to_owned(), |address| format!("zookeeper:{address}"));
        let mut connection = KeeperConnection {
            server,
            client,
            owner: Owner::from_log(&label),
            stream,
            session,
            watches: ConnectionWatches::new(server.watchers.clone(), client.address),
            requests: RequestQueue::new(),
            zxid: Revision::ZERO,
            served_at: now(),
        };
        connection.run(&stop).await
    };
    let leaderless = server.node.leaderless();
    #[cfg(kunci_inject)]
    let leaderless = if kunci_core::injected::is(kunci_core::injected::Bug::PingWithoutQuorum) {
        Box::pin(std::future::pending())
    } else {
        leaderless
    };
    let ended = tokio::select! {
        biased;
        () = leaderless => Err(Rejection::closing("no_leader", "this node knows no leader, so its client should try another")),
        ended = served => ended,
    };
    if let Err(rejection) = ended {
        server.log(client, &rejection.with_code(None));
    }
}

struct KeeperConnection<'a> {
    server: &'a ZooKeeperServer,
    client: &'a DoorClient,
    owner: Owner,
    stream: JuteStream,
    session: KeeperSession,
    watches: ConnectionWatches,
    requests: RequestQueue,
    /// The revision of the last response. The client sends it with `setWatches`, so all its watches must have seen that far.
    zxid: Revision,
    served_at: Instant,
}

impl KeeperConnection<'_> {
    async fn run(&mut self, stop: &CancellationToken) -> Served {
        loop {
            self.watches.notify_all(&mut self.stream.output)?;
            self.write().await?;
            if stop.is_cancelled() {
                return Ok(());
            }
            while self.requests.len() < TREE_OPERATIONS_MAX
                && let Some(frame) = self.stream.input.next_frame(REQUEST_BYTES_MAX)?
            {
                request::parse(&frame, &mut self.requests)?;
            }
            if self.requests.is_empty() {
                self.requests.shrink_to(16);
                tokio::select! {
                    biased;
                    () = stop.cancelled() => {}
                    () = self.watches.changed() => {}
                    read = self.stream.read(self.session.deadline()) => read?,
                }
            } else {
                self.session.touch().await?;
                self.serve_next().await?;
                self.served_at = now();
                tokio::task::consume_budget().await;
            }
        }
    }

    /// Writes the output while the session is fresh. A notification for a client whose ping is due waits for that ping, since it
    /// must not keep the session of a dead client alive.
    async fn write(&mut self) -> Served {
        if self.stream.output.is_empty() {
            return Ok(());
        }
        if !self.session.is_fresh() {
            if since(self.served_at) >= self.session.ping_interval() {
                return Ok(());
            }
            self.session.touch().await?;
        }
        self.stream.write(self.session.write_deadline()).await
    }

    /// Serves the first request, and perhaps some that follow it.
    async fn serve_next(&mut self) -> Served {
        let Some((xid, request)) = self.requests.pop_front() else { return Ok(()) };
        let if_found = |count: usize| Ok(if count > 0 { KeeperCode::Ok } else { KeeperCode::NoWatcher });
        let served = match request {
            KeeperRequest::Call(..) => {
                self.requests.push_front((xid, request));
                return self.serve_calls().await;
            }
            KeeperRequest::CloseSession => return self.close_session(xid).await,
            KeeperRequest::Acknowledge => Ok(KeeperCode::Ok),
            KeeperRequest::Authenticate(token) => {
                self.session.keys = self.server.node.keys_for(self.client, Some(&token));
                self.session.extend().await.map(|()| KeeperCode::Ok).map_err(Rejection::of_credentials)
            }
            KeeperRequest::CheckWatches(name, kinds) => {
                if_found(kinds.iter().filter(|kind| self.watches.has(&(name.clone(), **kind))).count())
            }
            KeeperRequest::RemoveWatches(name, kinds) => {
                if_found(kinds.iter().filter(|kind| self.watches.remove((name.clone(), **kind))).count())
            }
            KeeperRequest::Rejected(rejection) => Err(rejection),
        };
        match served {
            Ok(code) => put_code(&mut self.stream.output, (xid, self.zxid), code),
            Err(rejection) => self.reject(xid, &rejection).await?,
        }
        Ok(())
    }

    async fn close_session(&mut self, xid: i32) -> Served {
        let (revision, deadline) = (self.session.close().await?, self.session.deadline());
        self.watches.notify_before(revision, &mut self.stream.output, deadline).await?;
        put_code(&mut self.stream.output, (xid, revision), KeeperCode::Ok);
        self.stream.write(deadline).await.and(Err(Rejection::QUIET_END))
    }

    async fn serve_calls(&mut self) -> Served {
        let mut weight_max = TREE_OPERATIONS_MAX;
        let outcomes = loop {
            let rejection = match self.next_calls(weight_max) {
                Err(rejection) => rejection,
                Ok(calls) => {
                    let (is_alone, dispatched) = (calls.len() == 1, self.watches.dispatched());
                    let (owner, wall_ms) = (self.owner.clone(), since_1970().as_millis() as u64);
                    match self.session.run(TreeCalls { owner, wall_ms, calls }).await {
                        // A read may be older than a change that this node applied before the leader did.
                        Ok(outcomes) if outcomes.last().is_some_and(|last| last.revision < dispatched) => {
                            continue;
                        }
                        Ok(outcomes) => break outcomes,
                        Err(rejection) if is_alone || rejection.ends_connection() => rejection,
                        // Any of the calls may be the reason.
                        Err(_) => {
                            weight_max = 0;
                            continue;
                        }
                    }
                }
            };
            return match self.requests.pop_front() {
                None | Some((_, KeeperRequest::Call(_, CallPurpose::Rewatch(..)))) => Err(rejection),
                Some((xid, _)) => self.reject(xid, &rejection).await,
            };
        };
        for outcome in &outcomes {
            self.watches
                .notify_before(outcome.revision, &mut self.stream.output, self.session.deadline())
                .await?;
            if let Some((xid, KeeperRequest::Call(call, purpose))) = self.requests.pop_front() {
                self.respond(xid, &call, &purpose, outcome);
            }
        }
        Ok(())
    }

    /// The calls at the head of the queue, at least one. The connection listens for their watches from now on.
    fn next_calls(&mut self, weight_max: usize) -> Served<Vec<TreeCall>> {
        let (mut calls, mut weight) = (Vec::new(), 0);
        for (_, request) in &self.requests {
            let KeeperRequest::Call(call, purpose) = request else { break };
            weight += call.weight();
            let target = purpose.watch().zip(call.names().next());
            let listens = target.map_or(Ok(()), |(kind, name)| self.watches.listen((name.clone(), kind)));
            if !calls.is_empty() && (weight > weight_max || listens.is_err()) {
                break;
            }
            calls.push(listens.map(|()| call.clone())?);
        }
        Ok(calls)
    }

    fn respond(
        &mut self,
        xid: i32,
        call: &TreeCall,
        purpose: &CallPurpose,
        CallOutcome { revision, result }: &CallOutcome,
    ) {
        let name_at = |index| call.names().nth(index).map_or("", ResourceName::as_str);
        let sets_watch = if let CallPurpose::Rewatch(watch, seen) = purpose {
            let missed = watch.missed(*seen, result);
            missed.inspect(|missed| put_notification(&mut self.stream.output, *missed, name_at(0))).is_none()
        } else {
            let mut code = None;
            if let CallResult::Failed(index, fault) = result {
                let rejection = Rejection::of_fault(*fault, name_at(*index));
                self.server.log(self.client, &rejection);
                code = rejection.code;
            }
            self.zxid = *revision;
            put_result(
                &mut self.stream.output,
                (xid, self.zxid),
                purpose,
                result,
                code.unwrap_or(KeeperCode::Ok),
            );
            code.is_none() || matches!(purpose, CallPurpose::Single(op::EXISTS, _))
        };
        if let Some((kind, name)) = purpose.watch().zip(call.names().next()).filter(|_| sets_watch) {
            self.watches.set((name.clone(), kind), *revision);
        }
    }

    async fn reject(&mut self, xid: i32, rejection: &Rejection) -> Served {
        self.server.log(self.client, rejection);
        self.stream.reject((xid, self.zxid), rejection, self.session.write_deadline()).await
    }
}
