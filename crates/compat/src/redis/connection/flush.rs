//! `KEYS`, `FLUSHDB` and `FLUSHALL`, which test suites need.
//!
//! They are off unless the node's settings enable them. They don't touch leases, or keys that belong to a session.

use super::{RedisConnection, Served};
use crate::redis::answer::RedisAnswer;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::NAMES_MAX;
use crate::redis::names::RedisDatabase;
use kunci_core::key::{KeyOperation, KeyRange, KeySelection};
use kunci_types::ResourceName;

impl RedisConnection {
    pub(super) fn check_flush(&self) -> CommandResult<()> {
        self.door.settings.flush.then_some(()).ok_or_else(|| {
            CommandFault::refused(
                "KEYS and flushing are for tests, and need a node with --redis-flush; `kunci ls` lists locks",
            )
        })
    }

    pub(super) async fn list_keys(&mut self, pattern: &[u8]) -> Served {
        if pattern.len() > ResourceName::BYTES_MAX || pattern.iter().any(|byte| matches!(byte, b'[' | b'\\'))
        {
            return Err(CommandFault::refused("a pattern is a name with * and ?, and nothing else").into());
        }
        let database = self.user.database;
        let names = self.names(Some(database)).await?;
        let keys =
            names.iter().filter_map(|name| database.key(name)).filter(|key| fits(pattern, key.as_bytes()));
        Ok(RedisAnswer::List(keys.map(RedisAnswer::text).collect()))
    }

    /// Ends the keys of one database, or of all. That takes several steps when they are many.
    pub(super) async fn flush_keys(&mut self, database: Option<RedisDatabase>) -> Served {
        for names in self.names(database).await?.chunks(NAMES_MAX) {
            let deletes = names.iter().map(|name| KeyOperation::Delete(KeySelection::One(name.clone())));
            self.user.carry_out(deletes.collect()).await?;
        }
        Ok(RedisAnswer::OK)
    }

    async fn names(&mut self, database: Option<RedisDatabase>) -> Served<Vec<ResourceName>> {
        self.check_flush()?;
        let prefix = database.map(RedisDatabase::prefix).unwrap_or_default();
        let range = KeyOperation::Range(KeyRange::of(KeySelection::WithoutSession(prefix.into())));
        let results = self.user.carry_out(vec![range]).await?.results;
        let names = results.into_iter().flat_map(|result| result.keys).map(|key| key.name);
        Ok(names.filter(|name| database.is_none_or(|database| database.key(name).is_some())).collect())
    }
}

/// Whether `key` fits a pattern of `*` and `?`. Only the last `*` is ever tried again, so no pattern takes long.
fn fits(pattern: &[u8], key: &[u8]) -> bool {
    let (mut in_pattern, mut in_key, mut last_star) = (0, 0, None);
    while in_key < key.len() {
        match (pattern.get(in_pattern), last_star) {
            (Some(b'*'), _) => (in_pattern, last_star) = (in_pattern + 1, Some((in_pattern + 1, in_key))),
            (Some(byte), _) if *byte == b'?' || *byte == key[in_key] => {
                (in_pattern, in_key) = (in_pattern + 1, in_key + 1);
            }
            (_, Some((after, from))) => {
                (in_pattern, in_key, last_star) = (after, from + 1, Some((after, from + 1)));
            }
            (_, None) => return false,
        }
    }
    pattern[in_pattern..].iter().all(|byte| *byte == b'*')
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_star_stands_for_any_bytes_and_a_question_mark_for_one() {
        let fits = |pattern: &str| super::fits(pattern.as_bytes(), b"lock:a:b");
        assert!(["*", "lock:*", "*:b", "l*:?", "lock:a:b**"].into_iter().all(fits));
        assert!(!["", "lock", "*:a", "lock:?", "lock:a:b?"].into_iter().any(fits));
    }
}
