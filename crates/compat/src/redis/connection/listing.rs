//! The commands on all keys of a database: `SCAN`, `KEYS`, `DBSIZE`, and the flushes that test suites need.
//!
//! They don't touch leases, or keys that belong to a session.

use super::{RedisConnection, Served};
use crate::redis::answer::RedisAnswer;
use crate::redis::command::{ScanOptions, is};
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::glob::Glob;
use crate::redis::limits::SCAN_KEYS_MAX;
use crate::redis::names::RedisDatabase;
use crate::redis::value::RedisType;
use bytes::Bytes;
use kunci_core::key::{
    KeyOperation, KeyOrder, KeyRange, KeySelection, KeyView, OperationResult, SMALL_TRANSACTION_SIZE_MAX,
};

impl RedisConnection {
    pub(super) fn check_flush(&self) -> CommandResult<()> {
        let refusal = || CommandFault::refused("flushing is for tests, and needs a node with --redis-flush");
        self.user.server.settings.flush.then_some(()).ok_or_else(refusal)
    }

    /// The cursor is a fencing token: keys are listed in the order of their creation, so none that stays is missed.
    pub(super) async fn scan(&mut self, cursor: &[u8], options: &[Bytes]) -> Served {
        let ScanOptions { cursor, pattern, of_type } = ScanOptions::parse(cursor, options)?;
        let range = KeyRange {
            created: cursor..=u64::MAX,
            order: KeyOrder::OldestFirst,
            limit: Some(SCAN_KEYS_MAX),
            ..self.range_of(&pattern)
        };
        let OperationResult { mut keys, count } = self.read_range(range).await?;
        let next = keys.last().filter(|_| count > SCAN_KEYS_MAX).map_or(0, |last| last.token.get() + 1);
        keys.retain(|key| {
            of_type.as_ref().is_none_or(|wanted| is(wanted, RedisType::of(&key.value).as_str()))
        });
        Ok(ScanOptions::page(next, self.matching(&keys, &pattern).await))
    }

    pub(super) async fn list_keys(&mut self, pattern: &Bytes) -> Served {
        let pattern = Glob::parse(pattern)?;
        let keys = self.read_range(self.range_of(&pattern)).await?.keys;
        Ok(RedisAnswer::List(self.matching(&keys, &pattern).await))
    }

    pub(super) async fn count_keys(&mut self) -> Served {
        let keys = self.read_range(self.range_of(&Glob::ALL)).await?.keys;
        Ok(RedisAnswer::number(self.matching(&keys, &Glob::ALL).await.len()))
    }

    /// Ends the keys of one database, or of all. That takes several steps when they are many.
    pub(super) async fn flush_keys(&mut self, database: Option<RedisDatabase>) -> Served {
        self.check_flush()?;
        let prefix = database.map(RedisDatabase::prefix).unwrap_or_default();
        let mut keys = self.read_range(KeyRange::of(KeySelection::WithoutSession(prefix.into()))).await?.keys;
        keys.retain(|key| database.is_none_or(|database| database.key(&key.name).is_some()));
        for keys in keys.chunks(SMALL_TRANSACTION_SIZE_MAX) {
            let deletes = keys.iter().map(|key| KeyOperation::Delete(KeySelection::One(key.name.clone())));
            self.user.carry_out(deletes.collect()).await?;
        }
        Ok(RedisAnswer::OK)
    }

    fn range_of(&self, pattern: &Glob) -> KeyRange {
        KeyRange::of(KeySelection::WithoutSession(self.user.database.start_of_names(pattern.prefix()).into()))
    }

    async fn read_range(&mut self, range: KeyRange) -> Served<OperationResult> {
        let mut results = self.user.carry_out(vec![KeyOperation::Range(range)]).await?.0.results;
        Ok(results.pop().unwrap_or(OperationResult { keys: Vec::new(), count: 0 }))
    }

    async fn matching(&mut self, keys: &[KeyView], pattern: &Glob) -> Vec<RedisAnswer> {
        let (mut found, database) = (Vec::new(), self.user.database);
        // One match can take 0.4 ms.
        for some in keys.chunks(2) {
            let some = some.iter().filter_map(|key| database.key(&key.name));
            found.extend(some.filter(|key| pattern.matches(key)).map(RedisAnswer::text));
            kunci_process::fair::yield_if_due().await;
        }
        found
    }
}
