//! The work of one etcd client: sessions, and the three ways in which etcd's users lock.
//!
//! A session is never used again after a call with an unknown outcome, since that call may yet delete a key of the same name.

use super::etcd::{EtcdCalls, EtcdFailure, EtcdResult, OwnSession};
use super::{KEYS_ONLY, KeyClient, LifeOf, NameSet, QUEUE, RangePick, SeenKey};
use crate::report::KeyUse;
use std::ops::ControlFlow;
use std::time::Duration;

/// How long a client waits in the queue.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long it waits for a name that a delay, a closure or a waiter blocks. A longer silence would count as a lost answer.
const ONE_KEY_TIMEOUT: Duration = Duration::from_secs(2);

/// How the work of a session ends.
enum SessionEnd {
    /// The client revokes the session, whatever it holds.
    Revoked,
    /// The client stops its keep-alives while it holds this key, as a paused program does.
    Lapses(SeenKey),
}

struct SessionJobs<'a> {
    client: &'a mut KeyClient,
    calls: &'a EtcdCalls,
    session: OwnSession,
}

/// Works until the load finishes.
pub(super) async fn work(mut client: KeyClient) {
    let mut calls = EtcdCalls::new(&client.link);
    while !client.is_finished() {
        client.pause(50, 400).await;
        // A session belongs to one cell, so some of its jobs ask for names that are elsewhere.
        let first_name = if client.percent(50) { QUEUE } else { KEYS_ONLY };
        if client.turn_to(first_name) {
            calls = EtcdCalls::new(&client.link);
        } else if client.percent(30) {
            calls.channel.turn();
        }
        // Every policy of a run allows these TTLs.
        let ttl_ms = client.random.between(2, 3) * 1_000;
        let session = OwnSession { id: client.random.bits() >> 1 | 1, ttl_ms };
        if calls.begin_session(session).await.is_err() {
            continue;
        }
        let mut jobs = SessionJobs { client: &mut client, calls: &calls, session };
        let end = tokio::select! {
            biased;
            end = jobs.run() => end,
            () = keep_alive(&calls, session) => Err(EtcdFailure::SessionOver),
        };
        match end {
            Ok(SessionEnd::Lapses(key)) => {
                client.pause(ttl_ms / 2, ttl_ms + 1_200).await;
                if calls.keep_alive(session).await == Err(EtcdFailure::SessionOver) {
                    calls.note_session_over(session);
                }
                drop(calls.range(&NameSet::One(key.name), RangePick::All).await);
                calls.revoke(session).await;
            }
            Err(EtcdFailure::SessionOver) => calls.note_session_over(session),
            Ok(SessionEnd::Revoked) | Err(EtcdFailure::Unknown) => calls.revoke(session).await,
        }
    }
}

/// Ends when the session is over.
async fn keep_alive(calls: &EtcdCalls, session: OwnSession) {
    let mut pause_ms = session.ttl_ms / 3;
    loop {
        kunci_process::sleep(Duration::from_millis(pause_ms)).await;
        pause_ms = match calls.keep_alive(session).await {
            Ok(()) => session.ttl_ms / 3,
            Err(EtcdFailure::Unknown) => 200,
            Err(EtcdFailure::SessionOver) => return,
        };
    }
}

impl SessionJobs<'_> {
    async fn run(&mut self) -> EtcdResult<SessionEnd> {
        while !self.client.is_finished() {
            self.client.next_beat().await;
            let (asked_us, recipe) = (self.client.link.now_us(), self.client.random.below(4));
            let taken = match recipe {
                0 => within_timeout(self.ask_the_service(asked_us)).await?,
                1 => within_timeout(self.queue_up(asked_us)).await?,
                _ => match self.take_one_key(asked_us).await? {
                    Some(taken) => taken,
                    None => continue,
                },
            };
            let (hold, key) = taken;
            self.client.write(hold, format!("etcd:{:x}", self.session.id));
            self.client.pause(0, 600).await;
            match self.client.random.below(100) {
                0..12 => return Ok(SessionEnd::Lapses(key)),
                12..24 => break,
                _ => self.client.link.lets_go(hold),
            }
            if recipe == 0 {
                self.calls.unlock(&key).await?;
            } else {
                self.calls.delete(&key).await?;
            }
        }
        Ok(SessionEnd::Revoked)
    }

    fn key(&self, name: String, value: String) -> SeenKey {
        SeenKey { name, value, token: None, session: Some(self.session.id) }
    }

    fn holds(&self, lock: &str, key: SeenKey, asked_us: u64, used: KeyUse) -> (usize, SeenKey) {
        self.client.link.count(used);
        (self.client.link.holds(lock, key.clone(), LifeOf::Session(self.session.id), asked_us), key)
    }

    /// The lock is one key, as for tooz and python-etcd3. So Redis clients and leases contend for it too.
    async fn take_one_key(&mut self, asked_us: u64) -> EtcdResult<Option<(usize, SeenKey)>> {
        let name = self.client.lock_name();
        let key = self.key(name.clone(), format!("{}-{asked_us}", self.client.link.name));
        let used = if name.starts_with(KEYS_ONLY) { KeyUse::EtcdKey } else { KeyUse::EtcdBesideLeases };
        let names = NameSet::One(name.clone());
        let creating = self.calls.create_and_read(key, (&names, RangePick::All));
        let (created, _) = if used == KeyUse::EtcdKey {
            creating.await?
        } else {
            // The node keeps the session alive while the call waits, but the answer promises no time.
            let (link, life) = (&self.client.link, LifeOf::Session(self.session.id));
            link.record().extending(&life, self.session.ttl_ms, asked_us);
            let answer = kunci_process::timeout(ONE_KEY_TIMEOUT, creating)
                .await
                .unwrap_or(Err(EtcdFailure::Unknown))?;
            link.record().extended(&life, 0..link.now_us(), Some(0));
            answer
        };
        Ok(created.map(|key| self.holds(&name, key, asked_us, used)))
    }

    /// The mutex of etcd's Go client: each client has a key, and waits for the end of all older ones.
    async fn queue_up(&self, asked_us: u64) -> EtcdResult<(usize, SeenKey)> {
        let queue = NameSet::Prefix(format!("{QUEUE}/"));
        let key = self.key(format!("{QUEUE}/{:x}", self.session.id), String::new());
        let (created, oldest) = self.calls.create_and_read(key, (&queue, RangePick::Oldest)).await?;
        let Some(key @ SeenKey { token: Some(token), .. }) = created else {
            // A priority cluster may lose the deletion of this client's earlier key, so only there may the key still exist.
            if self.client.link.sim().plan().priority.is_none() {
                self.client.link.nonsense("that it still has a key in the queue");
            }
            return Err(EtcdFailure::Unknown);
        };
        if oldest.first().is_none_or(|oldest| oldest.token == key.token) {
            return Ok(self.holds(QUEUE, key, asked_us, KeyUse::QueueAtOnce));
        }
        loop {
            let (mut ahead, revision) = self.calls.range(&queue, RangePick::NewestUpTo(token - 1)).await?;
            let Some(ahead) = ahead.pop() else { break };
            let until_gone = |_, after: Option<&SeenKey>| {
                after.map_or(ControlFlow::Break(()), |_| ControlFlow::Continue(()))
            };
            self.calls.watch((&NameSet::One(ahead.name), revision), TIMEOUT, until_gone).await?;
        }
        let (mine, _) = self.calls.range(&NameSet::One(key.name.clone()), RangePick::All).await?;
        if mine.is_empty() {
            return Err(EtcdFailure::SessionOver);
        }
        Ok(self.holds(QUEUE, key, asked_us, KeyUse::QueueAfterWait))
    }

    /// Locks through etcd's `v3lock` service, in the same queue as `queue_up`. The answer has no token, so the client reads its
    /// key.
    async fn ask_the_service(&self, asked_us: u64) -> EtcdResult<(usize, SeenKey)> {
        let name = self.calls.lock(QUEUE, self.session).await?;
        let (hold, _) =
            self.holds(QUEUE, self.key(name.clone(), String::new()), asked_us, KeyUse::LockService);
        let (mut mine, _) = self.calls.range(&NameSet::One(name), RangePick::All).await?;
        let key = mine.pop().ok_or(EtcdFailure::SessionOver)?;
        self.client.link.record().holds[hold].key.token = key.token;
        Ok((hold, key))
    }
}

async fn within_timeout<T>(waiting: impl Future<Output = EtcdResult<T>>) -> EtcdResult<T> {
    kunci_process::timeout(TIMEOUT, waiting).await.unwrap_or(Err(EtcdFailure::Unknown))
}
