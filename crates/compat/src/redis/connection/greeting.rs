//! The commands with which clients set up a connection: authentication, their name, and questions about the server.

use super::{CONNECTION_COMMANDS, Hangup, RedisConnection, Served, Unanswered};
use crate::DoorClient;
use crate::redis::answer::{RedisAnswer, RespVersion};
use crate::redis::command::{KEY_COMMANDS, integer, is};
use crate::redis::decide::KeyUser;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::{ADMITTED_WITHIN, WRONG_TOKENS_MAX};
use crate::redis::names::RedisDatabase;
use bytes::Bytes;
use kunci_api::Code;
use kunci_types::Owner;

/// The Redis version that this server reports. Clients choose their commands by it.
const REDIS_VERSION: &str = "7.0.0";
/// The longest client name. The owner label of its keys shows only the beginning of a long name.
const NAME_BYTES_MAX: usize = 1_024;

impl RedisConnection {
    /// `AUTH`. The access token says who the caller is, so a user's name isn't looked at.
    pub(super) async fn authenticate(&mut self, token: &[u8]) -> Served {
        let keys = self.door.node.keys_for(&self.client, Some(&String::from_utf8_lossy(token)));
        match keys.authenticate().await {
            Ok(()) => {
                (self.user.keys, self.stranger_until) = (keys, None);
                Ok(RedisAnswer::OK)
            }
            Err(problem) if problem.code == Code::Unauthenticated => {
                let wrong = CommandFault::Refused(
                    "WRONGPASS invalid username-password pair or user is disabled.".into(),
                );
                self.wrong_tokens += 1;
                if self.wrong_tokens < WRONG_TOKENS_MAX {
                    return Err(wrong.into());
                }
                self.wire.answer(&wrong.into());
                Err(Hangup::Stranger.into())
            }
            Err(problem) => Err(problem.into()),
        }
    }

    /// `HELLO [version [AUTH user token] [SETNAME name]]`
    pub(super) async fn hello(&mut self, words: &[Bytes]) -> Served {
        let version = match words.first().map(|word| integer(word)) {
            None => self.wire.version,
            Some(Ok(2)) => RespVersion::Two,
            Some(Ok(3)) => RespVersion::Three,
            Some(Ok(_)) => {
                return Err(CommandFault::Mistake("NOPROTO unsupported protocol version".into()).into());
            }
            Some(Err(fault)) => return Err(fault.into()),
        };
        let (mut options, mut token, mut name) = (words.get(1..).unwrap_or_default(), None, None);
        loop {
            match options {
                [] => break,
                [word, _, given, rest @ ..] if is(word, "auth") => (token, options) = (Some(given), rest),
                [word, given, rest @ ..] if is(word, "setname") => (name, options) = (Some(given), rest),
                _ => return Err(Unanswered::Fault(CommandFault::syntax())),
            }
        }
        if let Some(token) = token {
            self.authenticate(token).await?;
        }
        // Some clients try `HELLO` without a token first, and then send `AUTH`. So this refusal isn't recorded as a denial.
        if !self.is_admitted() {
            return Err(CommandFault::unauthenticated().into());
        }
        if let Some(name) = name {
            self.set_name(name)?;
        }
        self.wire.version = version;
        let fields = [
            ("server", RedisAnswer::text("redis")),
            ("version", RedisAnswer::text(REDIS_VERSION)),
            ("proto", RedisAnswer::Integer(if version == RespVersion::Two { 2 } else { 3 })),
            ("id", RedisAnswer::number(self.id)),
            ("mode", RedisAnswer::text("standalone")),
            ("role", RedisAnswer::text("master")),
            ("modules", RedisAnswer::List(Vec::new())),
        ];
        Ok(RedisAnswer::Map(
            fields.into_iter().flat_map(|(name, value)| [RedisAnswer::text(name), value]).collect(),
        ))
    }

    /// `CLIENT`
    pub(super) fn about_client(&mut self, word: &[u8], rest: &[Bytes]) -> CommandResult {
        match (word.to_ascii_lowercase().as_slice(), rest) {
            (b"setname", [name]) => self.set_name(name).map(|()| RedisAnswer::OK),
            (b"getname", []) => Ok(RedisAnswer::text_or_nil(self.name.as_ref())),
            (b"id", []) => Ok(RedisAnswer::number(self.id)),
            (b"setinfo", [_, _]) => Ok(RedisAnswer::OK),
            _ => Err(CommandFault::unknown("subcommand", word)),
        }
    }

    /// `RESET`: the connection is as a new one.
    pub(super) fn reset(&mut self) -> RedisAnswer {
        let (keys, owner) = (self.door.node.keys_for(&self.client, None), owner(&self.client, None));
        self.user = KeyUser { keys, owner, database: RedisDatabase::default() };
        // An unauthenticated client doesn't get more time by sending `RESET`.
        self.stranger_until.get_or_insert_with(|| kunci_process::now() + ADMITTED_WITHIN);
        (self.name, self.multi, self.subscriptions) = Default::default();
        self.wire.version = RespVersion::Two;
        RedisAnswer::status("RESET")
    }

    fn set_name(&mut self, name: &Bytes) -> CommandResult<()> {
        if !name.iter().all(u8::is_ascii_graphic) {
            return Err(CommandFault::mistake(
                "Client names cannot contain spaces, newlines or special characters.",
            ));
        }
        if name.len() > NAME_BYTES_MAX {
            return Err(CommandFault::refused(format_args!(
                "the client's name has {} bytes: expected at most {NAME_BYTES_MAX}",
                name.len()
            )));
        }
        self.name = Some(name.clone()).filter(|name| !name.is_empty());
        self.user.owner = owner(&self.client, self.name.as_deref());
        Ok(())
    }
}

/// The holder that people see for the keys of a connection. `name` is printable ASCII.
pub(super) fn owner(client: &DoorClient, name: Option<&[u8]>) -> Owner {
    let mut label = match (name, client.address) {
        (Some(name), _) => format!("redis:{}", String::from_utf8_lossy(name)),
        (None, Some(address)) => format!("redis:{address}"),
        (None, None) => "redis".to_owned(),
    };
    label.truncate(Owner::BYTES_MAX);
    Owner::from_log(&label)
}

/// `INFO`: the fields that clients read before their first command. Every node takes writes, so each is a `master`.
pub(super) fn info() -> RedisAnswer {
    RedisAnswer::text(format!(
        "# Server\r\nredis_version:{REDIS_VERSION}\r\nkunci_version:{}\r\nredis_mode:standalone\r\narch_bits:64\r\n\r\n\
         # Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\nconnected_slaves:0\r\n\r\n\
         # Cluster\r\ncluster_enabled:0\r\n",
        env!("CARGO_PKG_VERSION")
    ))
}

/// `TIME`
pub(super) fn time() -> RedisAnswer {
    let since = kunci_process::since_1970();
    let parts = [since.as_secs(), since.subsec_micros().into()];
    RedisAnswer::List(parts.map(|part| RedisAnswer::text(part.to_string())).into())
}

/// `COMMAND`: the names with `LIST`, and otherwise no descriptions, which `redis-cli` and client libraries do without.
pub(super) fn commands(words: &[Bytes]) -> RedisAnswer {
    let mut names: Vec<&str> =
        KEY_COMMANDS.iter().map(|command| command.name).chain(CONNECTION_COMMANDS).collect();
    names.sort_unstable();
    names.dedup();
    match words.first() {
        Some(word) if is(word, "list") => {
            RedisAnswer::List(names.into_iter().map(RedisAnswer::text).collect())
        }
        Some(word) if is(word, "count") => RedisAnswer::number(names.len()),
        Some(word) if is(word, "docs") => RedisAnswer::Map(Vec::new()),
        _ => RedisAnswer::List(Vec::new()),
    }
}
