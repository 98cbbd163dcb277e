//! Follows `MONITOR`, which shows who uses the keys of an old Redis.

use super::connection::{KeyPlace, OldRedisConnection};
use crate::commands::import::address::OldAddress;
use kunci_compat::import::derived_prefixes;
use kunci_process::now;
use redis::cmd;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, ErrorKind};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// If the lines are further behind, the monitor is given up, because Redis buffers them without a limit.
const BEHIND_MAX: Duration = Duration::from_secs(3);
/// The commands with which this import and operators look at keys.
const READS: [&str; 23] = [
    "type",
    "pttl",
    "ttl",
    "strlen",
    "get",
    "mget",
    "exists",
    "hlen",
    "hget",
    "hgetall",
    "llen",
    "lrange",
    "scard",
    "smembers",
    "zcard",
    "zrange",
    "scan",
    "keys",
    "dump",
    "object",
    "memory",
    "expiretime",
    "pexpiretime",
];
/// Their first argument is no key. The commands of a script get lines of their own.
const WITHOUT_KEYS: [&str; 16] = [
    "eval",
    "evalsha",
    "fcall",
    "script",
    "ping",
    "echo",
    "select",
    "auth",
    "hello",
    "client",
    "info",
    "command",
    "publish",
    "subscribe",
    "psubscribe",
    "unsubscribe",
];

/// The keys of an import.
pub(super) struct WantedKeys {
    databases: BTreeSet<u8>,
    prefixes: Vec<String>,
}

impl WantedKeys {
    pub(super) fn new(databases: &BTreeSet<u8>, prefixes: &[String]) -> Self {
        let derived = prefixes.iter().flat_map(|prefix| derived_prefixes(prefix));
        Self { databases: databases.clone(), prefixes: derived.chain(prefixes.iter().cloned()).collect() }
    }

    pub(super) fn has(&self, (database, key): &KeyPlace) -> bool {
        self.databases.contains(database)
            && self.prefixes.iter().any(|prefix| key.starts_with(prefix.as_bytes()))
    }
}

/// An argument of a command that looks like a wanted key.
pub(super) struct KeyMention {
    pub(super) place: KeyPlace,
    /// The client's address, if this was the first argument. Any other may be a value.
    pub(super) user: Option<String>,
    pub(super) at: Instant,
}

pub(super) struct KeyMonitor {
    /// `None` stands for the marker.
    mentions: Receiver<Option<KeyMention>>,
    /// The argument of this import's `PING`. The thread ends once it is dropped.
    marker: Arc<String>,
}

impl KeyMonitor {
    /// `None` if the server doesn't allow it.
    pub(super) fn start(address: &OldAddress, wanted: Arc<WantedKeys>) -> Option<Self> {
        let mut connection = OldRedisConnection::open(address).ok()?;
        connection.clients().and_then(|_| connection.ask::<()>(&cmd("PING"))).ok()?;
        connection.send([cmd("MONITOR")]).ok()?;
        let (mut lines, mut answer) = (BufReader::new(connection.stream), String::new());
        lines.read_line(&mut answer).ok().filter(|_| answer.starts_with("+OK"))?;
        let marker = Arc::new(format!("kunci-import-{}", kunci_process::random_u64().ok()?));
        let ((sender, mentions), weak) = (channel(), Arc::downgrade(&marker));
        std::thread::spawn(move || follow(lines, &wanted, &weak, &sender));
        Some(Self { mentions, marker })
    }

    /// All mentions from the last call until now; `None` if some may be missing.
    pub(super) fn take(&self, connection: &mut OldRedisConnection) -> Option<Vec<KeyMention>> {
        connection.ask::<()>(cmd("PING").arg(&*self.marker)).ok()?;
        let (deadline, mut all) = (now() + BEHIND_MAX, Vec::new());
        while let Some(mention) = self.mentions.recv_timeout(deadline.checked_duration_since(now())?).ok()? {
            all.push(mention);
        }
        Some(all)
    }
}

fn follow(
    mut lines: impl BufRead,
    wanted: &WantedKeys,
    marker: &Weak<String>,
    mentions: &Sender<Option<KeyMention>>,
) -> Option<()> {
    let (mut line, mut user) = (String::new(), String::new());
    loop {
        let marker = marker.upgrade()?;
        match lines.read_line(&mut line) {
            Ok(1..) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => continue,
            Ok(0) | Err(_) => return None,
        }
        // +1700000000.000001 [0 10.0.0.7:50312] "SET" "key" "value"
        let (source, call) = line.split_once(" [")?.1.split_once("] \"")?;
        let ((database, client), (name, arguments)) = (source.split_once(' ')?, call.split_once('"')?);
        let is_script = client == "lua";
        if !is_script {
            client.clone_into(&mut user);
        }
        match (name.to_ascii_lowercase().as_str(), database.parse()) {
            ("ping", _) if arguments.contains(&*marker) => mentions.send(None).ok()?,
            ("flushall" | "swapdb" | "move" | "copy", _) => return None,
            ("flushdb", Ok(database)) if wanted.databases.contains(&database) => return None,
            (name, _) if (READS.contains(&name) && !is_script) || WITHOUT_KEYS.contains(&name) => {}
            (_, Ok(database)) => {
                let places = unquoted(arguments)?.into_iter().map(|word| (database, word)).enumerate();
                for (index, place) in places.filter(|(_, place)| wanted.has(place)) {
                    mentions
                        .send(Some(KeyMention { place, user: (index == 0).then(|| user.clone()), at: now() }))
                        .ok()?;
                }
            }
            (_, Err(_)) => {}
        }
        line.clear();
    }
}

/// The words of a line, which are in quotes and have C's escapes.
fn unquoted(mut text: &str) -> Option<Vec<Vec<u8>>> {
    let mut words = Vec::new();
    while let Some(rest) = text.strip_prefix(" \"") {
        let (mut word, mut bytes) = (Vec::new(), rest.bytes());
        loop {
            word.push(match bytes.next()? {
                b'"' => break,
                b'\\' => match bytes.next()? {
                    b'x' => {
                        u8::from_str_radix(str::from_utf8(&[bytes.next()?, bytes.next()?]).ok()?, 16).ok()?
                    }
                    b'n' => b'\n',
                    b'r' => b'\r',
                    b't' => b'\t',
                    b'a' => 7,
                    b'b' => 8,
                    itself => itself,
                },
                itself => itself,
            });
        }
        text = rest.get(rest.len() - bytes.len()..)?;
        words.push(word);
    }
    Some(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_writes_and_scripts_on_wanted_keys_name_their_client() {
        let lines = r#"+1.1 [0 a:1] "GET" "p/1"
+1.2 [1 a:1] "DEL" "p/1"
+1.3 [0 [::1]:2] "EVALSHA" "5f" "1" "p/2"
+1.4 [0 lua] "hexists" "{p/\xc3\xa4\" \\}" ""
+1.5 [0 c:3] "LPUSH" "queue" "p/3"
"#;
        let ((sender, mentions), marker) = (channel(), Arc::new(String::new()));
        follow(
            lines.as_bytes(),
            &WantedKeys::new(&[0].into(), &["p/".to_owned()]),
            &Arc::downgrade(&marker),
            &sender,
        );
        let found: Vec<_> = mentions.try_iter().flatten().map(|one| (one.place.1, one.user)).collect();
        assert_eq!(found, [("{p/ä\" \\}".into(), Some("[::1]:2".to_owned())), ("p/3".into(), None)]);
    }
}
