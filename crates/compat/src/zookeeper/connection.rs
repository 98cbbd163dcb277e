//! Serves the requests of one connection in their order. One request to the leader is under way, with all consecutive calls.

use super::credentials::{DigestLogin, KeeperCredentials};
use super::fault::{KeeperCode, Rejection, RepeatedRejection, Served};
use super::handshake::SessionHandshake;
use super::request::{self, CallPurpose, KeeperRequest, REQUEST_BYTES_MAX, RequestQueue, op};
use super::response::{Notification, put_code, put_notification, put_result};
use super::session::{KeeperSession, too_slow};
use super::watchers::WatchKind;
use super::watches::{ConnectionWatches, WatchTarget};
use super::wire::{JuteStream, REFUSAL_PAUSE};
use super::{ZooKeeperServer, four_letters};
use crate::ProtocolClient;
use futures::StreamExt as _;
use kunci_core::key::tree::{
    CallOutcome, CallResult, TREE_OPERATIONS_MAX, TreeCall, TreeCalls, ZnodeFault, ZnodeWrite, is_of_latch,
    without_recipe_suffix,
};
use kunci_process::{BoxedStream, now, since, since_1970, sleep_until, timeout_at};
use kunci_types::{Owner, ResourceName, Revision};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long a client has to connect and to authenticate.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(10);
/// The most watches of a connection that wait for a right. They don't count against the node's limit.
const FORBIDDEN_WATCHES_MAX: usize = 4_096;

pub(super) async fn serve(
    server: ZooKeeperServer,
    stream: BoxedStream,
    client: ProtocolClient,
    stop: CancellationToken,
) {
    let (server, client, mut stream) = (&server, &client, JuteStream::new(stream, &client.memory));
    let opened_at = now();
    let deadline = opened_at + HANDSHAKE_WITHIN;
    if stop.run_until_cancelled(four_letters::answer(server, client, &mut stream, deadline)).await
        != Some(Ok(()))
    {
        return;
    }
    stream.writes_each_frame = client.writes_tls_records;
    let served = async {
        let mut credentials = KeeperCredentials::of(client);
        let handshake = Box::pin(
            SessionHandshake { server, client, stream: &mut stream, credentials: &mut credentials, deadline }
                .run(),
        );
        let session = stop.run_until_cancelled(timeout_at(deadline, handshake)).await;
        let session = session.ok_or(Rejection::QUIET_END)?.map_err(|_| too_slow())??;
        let label =
            client.address.map_or_else(|| "zookeeper".to_owned(), |address| format!("zookeeper:{address}"));
        let rights = server.node.read_rights(client, credentials.access_token.as_deref());
        let mut connection = KeeperConnection {
            server,
            client,
            owner: Owner::from_log(&label),
            stream: &mut stream,
            session,
            credentials,
            watches: ConnectionWatches::new(server.watchers.clone(), client.address, rights),
            forbidden: BTreeMap::new(),
            requests: RequestQueue::new(),
            rejected: RepeatedRejection::default(),
            has_latch: false,
            zxid: Revision::ZERO,
            served_at: now(),
        };
        connection.watches.identities.clone_from(&connection.credentials.identities);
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
        let was_refused = rejection.has_reason() || stream.has_refused;
        server.log(client, &rejection.with_code(None));
        // go-zookeeper reconnects without a pause.
        if was_refused {
            sleep_until(opened_at + REFUSAL_PAUSE).await;
        }
    }
}

struct KeeperConnection<'a> {
    server: &'a ZooKeeperServer,
    client: &'a ProtocolClient,
    owner: Owner,
    stream: &'a mut JuteStream,
    session: KeeperSession,
    credentials: KeeperCredentials,
    watches: ConnectionWatches,
    /// The watches of `setWatches` that the client has no right to. It can't be told, so they are tried again when its rights change.
    forbidden: BTreeMap<WatchTarget, (i32, KeeperRequest)>,
    requests: RequestQueue,
    rejected: RepeatedRejection,
    has_latch: bool,
    /// The revision of the last response. The client sends it with `setWatches`, so all its watches must have seen that far.
    zxid: Revision,
    served_at: Instant,
}

impl KeeperConnection<'_> {
    async fn run(&mut self, stop: &CancellationToken) -> Served {
        let mut access_changes = self.server.node.access_changes().fuse();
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
                    Some(()) = access_changes.next() => self.apply_rights()?,
                    // Before the watches, which may fire without a pause.
                    read = self.stream.read(self.session.deadline()) => read?,
                    () = self.watches.changed() => {}
                }
            } else {
                self.session.touch().await?;
                self.serve_next().await?;
                self.served_at = now();
                kunci_process::fair::yield_if_due().await;
            }
        }
    }

    /// Closes the connection if it has lost the right to a watch: recipes then read again, and get the error.
    fn apply_rights(&mut self) -> Served {
        self.requests.extend(std::mem::take(&mut self.forbidden).into_values());
        self.watches.check_rights()
    }

    async fn authenticate(&mut self, login: DigestLogin) -> Served {
        self.session.keys = self.server.node.keys_for(self.client, Some(&login.access_token));
        self.watches.rights = self.server.node.read_rights(self.client, Some(&login.access_token));
        self.credentials.add(login);
        self.watches.identities.clone_from(&self.credentials.identities);
        self.requests.extend(std::mem::take(&mut self.forbidden).into_values());
        self.session.extend().await.map_err(Rejection::of_credentials)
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
            KeeperRequest::Authenticate(login) => self.authenticate(login).await.map(|()| KeeperCode::Ok),
            KeeperRequest::CheckWatches(name, kinds) => {
                let targets = kinds.iter().map(|kind| (name.clone(), *kind));
                if_found(
                    targets
                        .filter(|target| self.watches.check(target) || self.forbidden.contains_key(target))
                        .count(),
                )
            }
            KeeperRequest::RemoveWatches(name, kinds) => {
                let targets = kinds.iter().map(|kind| (name.clone(), *kind));
                if_found(
                    targets
                        .filter(|target| {
                            self.forbidden.remove(target).is_some() | self.watches.remove(target.clone())
                        })
                        .count(),
                )
            }
            KeeperRequest::Rejected(rejection) => Err(self.rejected.record(rejection)),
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
        let mut outcomes = loop {
            let rejection = match self.next_calls(weight_max) {
                Err(rejection) => rejection,
                Ok(calls) => {
                    let (is_alone, dispatched) = (calls.len() == 1, self.watches.dispatched());
                    let (owner, wall_ms) = (self.owner.clone(), since_1970().as_millis() as u64);
                    let identities = self.credentials.identities.clone();
                    let calls = TreeCalls { owner, wall_ms, identities, calls };
                    match self.session.run(calls, self.server.has_local_reads).await {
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
            return self.refuse_call(rejection).await;
        };
        self.complete_listing(&mut outcomes).await?;
        for outcome in &outcomes {
            self.watches
                .notify_before(outcome.revision, &mut self.stream.output, self.session.deadline())
                .await?;
            if let Err(rejection) = self.check_recursive_watch(outcome.revision).await {
                self.refuse_call(rejection).await?;
            } else if let Some((xid, KeeperRequest::Call(call, purpose))) = self.requests.pop_front() {
                self.respond(xid, &call, &purpose, outcome);
            }
        }
        Ok(())
    }

    /// Refuses the first request, which is a call.
    async fn refuse_call(&mut self, rejection: Rejection) -> Served {
        let Some((xid, KeeperRequest::Call(call, purpose))) = self.requests.pop_front() else {
            return Err(rejection);
        };
        if !matches!(purpose, CallPurpose::Rewatch(..)) {
            let rejection = rejection.of_call(&call, &mut self.has_latch);
            return self.reject(xid, &rejection).await;
        }
        let Some(target) = call.names().next().cloned().zip(purpose.watch()) else { return Err(rejection) };
        // On a new connection the client would set this watch again, and so never be served.
        if rejection.is_of_move() {
            self.server.log(self.client, &rejection);
            self.watches.notify_of_move(target, &mut self.stream.output);
            return Ok(());
        }
        let may_wait =
            rejection.code == Some(KeeperCode::NoAuth) && self.forbidden.len() < FORBIDDEN_WATCHES_MAX;
        if !may_wait {
            return Err(rejection);
        }
        self.server.log(self.client, &rejection);
        self.stream.has_refused = true;
        let (name, is_of_data) = (target.0.as_str(), target.1 == WatchKind::Data);
        if rejection.is_forbidden() && is_of_data && without_recipe_suffix(name) != name && !is_of_latch(name)
        {
            // go-zookeeper's waiter reads again only after a notification. This one says nothing about the znode.
            put_notification(&mut self.stream.output, Notification::DataChanged, name);
        } else {
            self.forbidden.insert(target, (xid, KeeperRequest::Call(call, purpose)));
        }
        Ok(())
    }

    /// If the first request sets a recursive watch, the leader has checked only the right to its znode, at this revision.
    async fn check_recursive_watch(&mut self, revision: Revision) -> Served {
        if let Some((_, KeeperRequest::Call(TreeCall::Read(name, _), purpose))) = self.requests.front()
            && purpose.watch() == Some(WatchKind::Recursive)
        {
            self.watches.catch_up(revision, self.session.deadline()).await?;
            self.watches.check_right(&(name.clone(), WatchKind::Recursive))?;
        }
        Ok(())
    }

    /// Replaces a last outcome that says that there are too many children. A call that is left without one is sent again.
    async fn complete_listing(&mut self, outcomes: &mut Vec<CallOutcome>) -> Served {
        if let Some(last) =
            outcomes.pop_if(|last| last.result == CallResult::Failed(0, ZnodeFault::TooManyChildren))
            && let Some((_, KeeperRequest::Call(TreeCall::Read(name, _), _))) =
                self.requests.get(outcomes.len())
        {
            let deadline = self.session.deadline();
            self.watches.catch_up(last.revision, deadline).await?;
            let listed = timeout_at(deadline, Box::pin(self.server.list_here(name, last.revision))).await;
            outcomes.extend(listed.map_err(|_| too_slow())?);
        }
        Ok(())
    }

    /// A call as the leader gets it.
    fn with_acls(&self, mut call: TreeCall) -> Served<TreeCall> {
        if let TreeCall::Write(writes) = &mut call {
            for (_, write) in writes {
                if let ZnodeWrite::Create(.., acl) = write
                    && !acl.is_open()
                {
                    *acl = self.credentials.resolve(acl)?;
                }
            }
        }
        Ok(call)
    }

    /// The calls at the head of the queue, at least one. The connection listens for their watches from now on.
    fn next_calls(&mut self, weight_max: usize) -> Served<Vec<TreeCall>> {
        let (mut calls, mut weight) = (Vec::new(), 0);
        for (_, request) in &self.requests {
            let KeeperRequest::Call(call, purpose) = request else { break };
            let target = purpose.watch().zip(call.names().next());
            let listens = target.map_or(Ok(()), |(kind, name)| self.watches.listen((name.clone(), kind)));
            let call = listens.and_then(|()| self.with_acls(call.clone()));
            weight += call.as_ref().map_or(0, TreeCall::weight);
            if !calls.is_empty() && (weight > weight_max || call.is_err()) {
                break;
            }
            calls.push(call?);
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
            if let CallResult::Failed(index, fault) = result
                && !matches!(purpose, CallPurpose::Single(op::ADD_WATCH, _))
            {
                let rejection =
                    Rejection::of_fault(*fault, name_at(*index)).of_call(call, &mut self.has_latch);
                self.stream.has_refused |= rejection.has_reason();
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
