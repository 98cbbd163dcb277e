//! Reads keys, and facts about the server, from an old Redis.

use crate::commands::import::address::{OldAddress, OldStream};
use kunci_compat::import::{COLLECTION_BYTES_MAX, VALUE_BYTES_MAX};
use kunci_process::now;
use redis::{Cmd, FromRedisValue, Parser, Value, cmd};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// A database, and a key in it.
pub(super) type KeyPlace = (u8, Vec<u8>);

/// Each type that kunci has: the command for its length, the one that reads it, and that one's further arguments.
const TYPES: [(&str, &str, &str, &[&str]); 5] = [
    ("string", "STRLEN", "GET", &[]),
    ("hash", "HLEN", "HGETALL", &[]),
    ("list", "LLEN", "LRANGE", &["0", "-1"]),
    ("set", "SCARD", "SMEMBERS", &[]),
    ("zset", "ZCARD", "ZRANGE", &["0", "-1", "WITHSCORES"]),
];

pub(super) struct OldKey {
    pub(super) value_type: String,
    /// The error says that it is too large.
    pub(super) parts: Result<Vec<Vec<u8>>, String>,
    /// It expires within this time.
    pub(super) end: Option<Range<Instant>>,
}

pub(super) struct OldRedisConnection {
    pub(super) stream: Box<dyn OldStream>,
    parser: Parser,
    database: u8,
}

impl OldRedisConnection {
    pub(super) fn open(address: &OldAddress) -> io::Result<Self> {
        let mut own = Self { stream: address.connect()?, parser: Parser::new(), database: 0 };
        if let Some(password) = &address.password {
            // A server that doesn't know the command would repeat the password in its error.
            own.ask::<()>(cmd("AUTH").arg(&address.user).arg(password)).map_err(|error| {
                match error.kind() {
                    kind @ ErrorKind::PermissionDenied => {
                        io::Error::new(kind, "the user or password is wrong, or it needs none")
                    }
                    _ => error,
                }
            })?;
        }
        Ok(own)
    }

    pub(super) fn ask<T: FromRedisValue>(&mut self, command: &Cmd) -> io::Result<T> {
        self.send([command.clone()])?;
        self.answer()
    }

    /// The addresses of all its clients.
    pub(super) fn clients(&mut self) -> io::Result<BTreeSet<String>> {
        let list: String = self.ask(cmd("CLIENT").arg("LIST"))?;
        Ok(list.split(' ').filter_map(|field| field.strip_prefix("addr=")).map(str::to_owned).collect())
    }

    /// The keys that contain a text.
    pub(super) fn scan(&mut self, database: u8, text: &str) -> io::Result<Vec<Vec<u8>>> {
        self.select(database)?;
        let escaped: String =
            text.chars().flat_map(|c| "*?[]\\".contains(c).then_some('\\').into_iter().chain([c])).collect();
        let (mut keys, mut cursor) = (Vec::new(), 0_u64);
        loop {
            let page: Vec<Vec<u8>>;
            (cursor, page) =
                self.ask(cmd("SCAN").arg(cursor).arg(&["MATCH", &format!("*{escaped}*"), "COUNT", "1000"]))?;
            keys.extend(page);
            if cursor == 0 {
                return Ok(keys);
            }
        }
    }

    /// Reads keys of one database in three pipelines. A key that a client changes meanwhile may be missed.
    pub(super) fn read(&mut self, places: &[KeyPlace]) -> io::Result<Vec<Option<OldKey>>> {
        self.select(places.first().map_or(0, |(database, _)| *database))?;
        let about = |name: &str, at: usize| cmd(name).arg(&places[at].1).clone();
        let (began, mut keys, mut known) = (now(), Vec::new(), Vec::new());
        self.send((0..places.len()).flat_map(|at| [about("TYPE", at), about("PTTL", at)]))?;
        for at in 0..places.len() {
            let (value_type, ms): (String, i64) = (self.answer()?, self.answer()?);
            let end =
                u64::try_from(ms).ok().map(Duration::from_millis).map(|left| began + left..now() + left);
            known.extend(TYPES.iter().find(|(name, ..)| *name == value_type).map(|commands| (at, commands)));
            keys.push((value_type != "none" && ms >= -1).then_some(OldKey {
                value_type,
                parts: Ok(Vec::new()),
                end,
            }));
        }
        self.send(known.iter().map(|(at, (_, length, ..))| about(length, *at)))?;
        let mut small = Vec::new();
        for (at, (name, _, read, arguments)) in known {
            let length = self.answer::<Option<usize>>()?.unwrap_or(0);
            let (unit, max) = if *name == "string" {
                ("bytes", VALUE_BYTES_MAX)
            } else {
                ("elements", COLLECTION_BYTES_MAX)
            };
            match &mut keys[at] {
                Some(key) if length > max => {
                    key.parts = Err(format!("the value has {length} {unit}: expected at most {max} bytes"));
                }
                _ => small.push((at, about(read, at).arg(arguments).clone())),
            }
        }
        self.send(small.iter().map(|(_, command)| command.clone()))?;
        for (at, _) in small {
            let parts = match self.answer()? {
                Value::BulkString(text) => vec![text],
                other => redis::from_redis_value(other).map_err(|_| malformed())?,
            };
            keys[at] =
                keys[at].take().filter(|_| !parts.is_empty()).map(|key| OldKey { parts: Ok(parts), ..key });
        }
        Ok(keys)
    }

    fn select(&mut self, database: u8) -> io::Result<()> {
        if std::mem::replace(&mut self.database, database) == database {
            Ok(())
        } else {
            self.ask(cmd("SELECT").arg(database))
        }
    }

    pub(super) fn send(&mut self, commands: impl IntoIterator<Item = Cmd>) -> io::Result<()> {
        let packed: Vec<_> = commands.into_iter().map(|command| command.get_packed_command()).collect();
        self.stream.write_all(&packed.concat())
    }

    /// The next answer. A key that has changed its type gives nil.
    fn answer<T: FromRedisValue>(&mut self) -> io::Result<T> {
        let value = match self.parser.parse_value(&mut self.stream) {
            Ok(Value::ServerError(error)) if error.code() == "WRONGTYPE" => Value::Nil,
            Ok(Value::ServerError(error)) => {
                let text = format!("{} {}", error.code(), error.details().unwrap_or_default());
                return Err(io::Error::new(ErrorKind::PermissionDenied, text));
            }
            Ok(value) => value,
            Err(error) if error.is_timeout() => return Err(ErrorKind::TimedOut.into()),
            Err(error) if error.is_io_error() => return Err(io::Error::other(error)),
            Err(_) => return Err(malformed()),
        };
        redis::from_redis_value(value).map_err(|_| malformed())
    }
}

/// The library's own error would show the value.
fn malformed() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "its response isn't one of Redis")
}
