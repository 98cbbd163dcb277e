//! The commands and events of a sentinel, with which clients find a node.
//!
//! Clients often have no password for their sentinels. So these commands need none, and show only where the nodes are.

use super::RedisConnection;
use super::channels::{TopicKind, message};
use super::pushes::Push;
use super::server::{self, REDIS_VERSION};
use crate::redis::answer::RedisAnswer;
use crate::redis::command::is;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::sentinel::{host_and_port, run_id, switch_messages};
use crate::redis::subscribers::Topic;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use kunci_process::timeout;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// The subcommands of `SENTINEL`. Redis' others configure a sentinel, or are for its peers.
const SUBCOMMANDS: &str = "ckquorum get-master-addr-by-name help info-cache master masters myid pending-scripts replicas sentinels slaves";
/// How long a question waits for an election, or for a new master. Jedis gives up after 2 s.
const MASTER_WITHIN: Duration = Duration::from_millis(1_500);

/// What a client takes this node for, as far as its commands show. It only moves to a later variant.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum UsedAs {
    /// It has sent nothing but `CLIENT`.
    #[default]
    Nothing,
    /// It has sent commands that Redis serves in both modes.
    Either,
    Sentinel,
    Store,
}

impl UsedAs {
    /// Follows Redis' table of commands, except for `ACL`, `PUBLISH` and `SHUTDOWN`, which change a sentinel.
    pub(super) fn of_command(name: &[u8]) -> Self {
        match name {
            b"client" => Self::Nothing,
            b"auth" | b"command" | b"hello" | b"info" | b"ping" | b"psubscribe" | b"punsubscribe"
            | b"role" | b"subscribe" | b"unsubscribe" => Self::Either,
            b"sentinel" => Self::Sentinel,
            _ => Self::Store,
        }
    }
}

/// A connection's use of this node as a sentinel.
#[derive(Default)]
pub(super) struct Discovery {
    pub(super) used_as: UsedAs,
    /// The last name that it has asked for, and the address that it got.
    told: Option<(Bytes, String)>,
    /// It lets the connection stay without authenticating.
    pub(super) place: Option<OwnedSemaphorePermit>,
    /// Whether a pattern or a tracked prefix was accepted without its watch of keys, because the client wasn't admitted.
    pub(super) lacks_watch: bool,
}

impl RedisConnection {
    /// Whether a sentinel serves this command, so that it needs no access token.
    pub(super) fn is_for_sentinel(&self, name: &[u8], words: &[Bytes]) -> bool {
        match name {
            _ if self.wrong_tokens > 0 => false,
            b"sentinel" | b"client" | b"unsubscribe" => true,
            b"subscribe" => words.iter().all(|word| TopicKind::Channel.has_events(word)),
            // A node without a cluster admits nobody, and must not look healthy.
            _ if self.user.server.sentinel.node_id.get().is_none() => false,
            b"psubscribe" => words.iter().all(|word| TopicKind::Pattern.has_events(word)),
            _ => UsedAs::of_command(name) != UsedAs::Store,
        }
    }

    /// Whether the connection stays open without a quorum. Predis never again uses a sentinel that has closed a connection. But a
    /// subscriber must go to a node that hears of the next leader.
    pub(super) fn only_asks_sentinel(&self) -> bool {
        self.discovery.used_as == UsedAs::Sentinel && self.subscriptions.is_empty()
    }

    /// `SENTINEL`
    pub(super) async fn about_sentinel(&mut self, word: &[u8], rest: &[Bytes]) -> CommandResult {
        self.take_place();
        let server = &self.user.server;
        let word_in_lower_case = word.to_ascii_lowercase();
        let names_master = matches!(
            &word_in_lower_case[..],
            b"get-master-addr-by-name" | b"masters" | b"master" | b"ckquorum"
        );
        let confirmed = self.stop.run_until_cancelled(server.sentinel.confirm());
        let is_confirmed = names_master && timeout(MASTER_WITHIN, confirmed).await == Ok(Some(()));
        let view = server.sentinel.view.borrow().clone();
        let id = *server.sentinel.node_id.get().ok_or_else(CommandFault::no_leader)?;
        let address = view.address().filter(|_| is_confirmed).ok_or_else(CommandFault::no_leader);
        let names = server.settings.master_names.iter().map(String::as_bytes);
        Ok(match (word_in_lower_case.as_slice(), rest) {
            (b"get-master-addr-by-name", [name]) => {
                let address = address?;
                server.sentinel.remember(name);
                self.discovery.told = Some((name.clone(), address.to_owned()));
                RedisAnswer::List(host_and_port(address).map(RedisAnswer::text).into())
            }
            (b"masters", []) => {
                address?;
                RedisAnswer::List(names.map(|name| view.describe_master(name)).collect())
            }
            (b"master", [name]) => {
                address?;
                server.sentinel.remember(name);
                view.describe_master(name)
            }
            (b"sentinels", [_]) => view.describe_others(),
            (b"replicas" | b"slaves", [_]) | (b"pending-scripts", []) => RedisAnswer::List(Vec::new()),
            (b"myid", []) => RedisAnswer::text(run_id(id)),
            (b"ckquorum", [_]) => check_quorum(address.ok()),
            (b"info-cache", [_, ..]) => {
                let info =
                    RedisAnswer::List(vec![RedisAnswer::Integer(0), RedisAnswer::text(server::REPLICATION)]);
                let entry = |name| [RedisAnswer::text(name), RedisAnswer::List(vec![info.clone()])];
                RedisAnswer::List(rest.iter().flat_map(entry).collect())
            }
            (b"help", []) => server::help(SUBCOMMANDS),
            (known, _) if SUBCOMMANDS.split(' ').any(|name| is(known, name)) => {
                return Err(CommandFault::arguments(&format!("sentinel|{}", known.escape_ascii())));
            }
            _ => return Err(CommandFault::unknown("subcommand", word)),
        })
    }

    /// `INFO`. To a client that isn't admitted, the node is only a sentinel.
    pub(super) fn info(&self, sections: &[Bytes]) -> RedisAnswer {
        let server = &self.user.server;
        let of_sentinel = || {
            server.sentinel.question();
            server.sentinel.view.borrow().info(&server.settings.master_names)
        };
        RedisAnswer::text(match sections {
            [section] if is(section, "sentinel") => of_sentinel(),
            _ if self.stranger_until.is_none() => server::info(),
            _ => format!(
                "# Server\r\nredis_version:{REDIS_VERSION}\r\nredis_mode:sentinel\r\n\r\n{}",
                of_sentinel()
            ),
        })
    }

    /// `ROLE`, for a client that isn't admitted.
    pub(super) fn sentinel_role(&self) -> RedisAnswer {
        let names = self.user.server.settings.master_names.iter().map(RedisAnswer::text).collect();
        RedisAnswer::List(vec![RedisAnswer::text("sentinel"), RedisAnswer::List(names)])
    }

    /// The events of a sentinel that a subscriber of `topic` gets.
    pub(super) fn listen_to_sentinel(&mut self, topic: Topic) -> BoxStream<'static, Push> {
        self.take_place();
        let server = self.user.server.clone();
        let (views, (name, told)) = (server.sentinel.view.subscribe(), self.discovery.told.clone().unzip());
        // The master may have changed since the client asked.
        let known = told.or_else(|| views.borrow().address().map(str::to_owned));
        let switches = stream::unfold((views, known), |(mut views, old)| async move {
            let changed = views.wait_for(|view| view.address().is_some() && view.address() != old.as_deref());
            let new = changed.await.ok()?.address()?.to_owned();
            Some(((old.unwrap_or_else(|| new.clone()), new.clone()), (views, Some(new))))
        });
        let listener = server.sentinel.listen();
        let events = switches.flat_map(move |(old, new)| {
            let _kept_with_stream = &listener;
            let names =
                name.clone().map_or_else(|| server.sentinel.names(&server.settings), |name| [name].into());
            stream::iter(names).flat_map(move |name| stream::iter(switch_messages(&name, &old, &new)))
        });
        let pushes = events.filter_map(move |(channel, text)| {
            let is_wanted = match &topic {
                Topic::Channel(own) => own == channel,
                Topic::Pattern(pattern) => pattern.matches(channel.as_bytes()),
            };
            std::future::ready(is_wanted.then(|| message(&topic, channel, text.into())))
        });
        pushes.boxed()
    }

    fn take_place(&mut self) {
        if self.stranger_until.is_some() && self.discovery.place.is_none() {
            self.discovery.place = self.user.server.sentinel.anonymous.clone().try_acquire_owned().ok();
        }
    }
}

/// `SENTINEL CKQUORUM`
fn check_quorum(master: Option<&str>) -> RedisAnswer {
    if master.is_some() {
        RedisAnswer::status("OK a quorum of the nodes follows a leader")
    } else {
        RedisAnswer::Error("NOQUORUM kunci: this node knows no leader: try another node".into())
    }
}
