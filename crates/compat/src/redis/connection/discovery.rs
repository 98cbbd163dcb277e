//! `SENTINEL` and the channel `+switch-master`, with which clients find a node.
//!
//! Clients often have no password for their sentinels. So these commands need none, and show only where the nodes are.

use super::RedisConnection;
use super::pushes::Push;
use crate::redis::answer::RedisAnswer;
use crate::redis::command::is;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::sentinel::{RedisMaster, host_and_port};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use kunci_process::timeout;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

const SWITCH_MASTER: &str = "+switch-master";
/// The other channels of a sentinel to which clients subscribe. They stay silent, because no replica is listed.
const OF_REPLICAS: [&str; 7] =
    ["+replica-reconf-done", "+slave-reconf-done", "+slave", "+sdown", "-sdown", "+reboot", "+sentinel"];
/// How long a question waits for an election. Jedis gives up after 2 s.
const MASTER_WITHIN: Duration = Duration::from_millis(1_500);

/// A connection's use of this node as a sentinel.
#[derive(Default)]
pub(super) struct Discovery {
    /// The last name that it has asked for, and the address that it got.
    told: Option<(Bytes, String)>,
    /// It lets the connection stay without authenticating.
    pub(super) place: Option<OwnedSemaphorePermit>,
}

pub(super) fn is_sentinel_channel(channel: &Bytes) -> bool {
    channel == SWITCH_MASTER || OF_REPLICAS.iter().any(|known| channel == known)
}

impl RedisConnection {
    /// Whether clients send this command to a sentinel, so that it needs no access token.
    pub(super) fn is_for_sentinel(&self, name: &[u8], words: &[Bytes]) -> bool {
        match (name, words) {
            _ if self.wrong_tokens > 0 => false,
            (b"sentinel" | b"unsubscribe", _) => true,
            (b"client", [word, ..]) => {
                ["setinfo", "setname", "maint_notifications"].iter().any(|known| is(word, known))
            }
            (b"subscribe", _) => words.iter().all(is_sentinel_channel),
            (b"ping", _) => !self.subscriptions.is_empty(),
            _ => false,
        }
    }

    /// `SENTINEL`
    pub(super) async fn about_sentinel(&mut self, word: &[u8], rest: &[Bytes]) -> CommandResult {
        let server = &self.user.server;
        let mut views = server.sentinel.view.subscribe();
        drop(timeout(MASTER_WITHIN, views.wait_for(|view| view.master != RedisMaster::Electing)).await);
        let view = views.borrow().clone();
        let address = view.address().ok_or_else(CommandFault::no_leader)?;
        Ok(match (word.to_ascii_lowercase().as_slice(), rest) {
            (b"get-master-addr-by-name", [name]) => {
                server.sentinel.remember(name);
                self.discovery.told = Some((name.clone(), address.to_owned()));
                RedisAnswer::List(host_and_port(address).map(RedisAnswer::text).into())
            }
            (b"masters", []) => RedisAnswer::List(
                server
                    .settings
                    .master_names
                    .iter()
                    .map(|name| view.describe_master(name.as_bytes()))
                    .collect(),
            ),
            (b"master", [name]) => view.describe_master(name),
            (b"sentinels", [_]) => view.describe_others(),
            (b"replicas" | b"slaves", [_]) => RedisAnswer::List(Vec::new()),
            (
                known @ (b"get-master-addr-by-name"
                | b"masters"
                | b"master"
                | b"sentinels"
                | b"replicas"
                | b"slaves"),
                _,
            ) => {
                return Err(CommandFault::arguments(&format!("sentinel|{}", known.escape_ascii())));
            }
            _ => return Err(CommandFault::unknown("subcommand", word)),
        })
    }

    /// The messages of one of a sentinel's channels.
    pub(super) fn listen_to_sentinel(&mut self, channel: &Bytes) -> BoxStream<'static, Push> {
        let server = self.user.server.clone();
        if channel != SWITCH_MASTER {
            return stream::empty().boxed();
        }
        if self.stranger_until.is_some() && self.discovery.place.is_none() {
            self.discovery.place = server.sentinel.anonymous.clone().try_acquire_owned().ok();
        }
        let (views, (name, told)) = (server.sentinel.view.subscribe(), self.discovery.told.clone().unzip());
        // The leader may have changed since the client asked.
        let known = told.or_else(|| views.borrow().address().map(str::to_owned));
        let switches = stream::unfold((views, known), |(mut views, old)| async move {
            let changed = views.wait_for(|view| view.address().is_some() && view.address() != old.as_deref());
            let new = changed.await.ok()?.address()?.to_owned();
            let words = [host_and_port(old.as_ref().unwrap_or(&new)), host_and_port(&new)].concat().join(" ");
            Some((words, (views, Some(new))))
        });
        let messages = switches.flat_map(move |words| {
            let names =
                name.clone().map_or_else(|| server.sentinel.names(&server.settings), |name| [name].into());
            stream::iter(names).map(move |name| {
                let text = [&name[..], words.as_bytes()].join(&b' ');
                Push::Message(RedisAnswer::Push(
                    [&b"message"[..], SWITCH_MASTER.as_bytes(), &text].map(RedisAnswer::text).into(),
                ))
            })
        });
        messages.boxed()
    }
}
