//! Reads and deletes a prefix that has more keys than one transaction may look at.

use crate::etcd::call::EtcdCall;
use crate::etcd::peer::HELD_BYTES_MAX;
use crate::etcd::refusal::{self, TIMED_OUT};
use kunci_core::key::{
    KeyOperation, KeyOrder, KeyRange, KeySelection, KeyView, OperationResult, SMALL_TRANSACTION_SIZE_MAX,
};
use kunci_types::{KeyValue, Revision, ValueForm};
use std::collections::BTreeMap;
use tonic::{Code, Status};

/// The most bytes of the keys in one response. It leaves room for the connection's other responses.
const RESPONSE_BYTES_MAX: usize = HELD_BYTES_MAX / 4 * 3;
/// The most bytes of a key in a response, beside its name and value.
const KEY_BYTES: usize = 56;
/// How many names a delete reads at once. The longest names then still fit into [`RESPONSE_BYTES_MAX`].
const NAMES_PER_SCAN: u64 = 65_536;

/// What a response has of each key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyDetail {
    Whole,
    WithoutValue,
    /// Only for a delete.
    Nothing,
}

impl EtcdCall {
    /// Reads a range of a prefix at one revision.
    pub(super) async fn read_large(
        &self,
        range: &KeyRange,
        detail: KeyDetail,
    ) -> Result<(OperationResult, Revision), Status> {
        let is_by_name = matches!(range.order, KeyOrder::Name | KeyOrder::NameDescending);
        let is_descending = matches!(range.order, KeyOrder::NameDescending | KeyOrder::NewestFirst);
        let size = |key: &KeyView| KEY_BYTES + key.name.as_str().len() + key.value.as_bytes().len();
        let (mut kept, mut count, mut bytes) = (BTreeMap::new(), 0, 0);
        let mut keep = |mut key: KeyView| {
            if bytes > RESPONSE_BYTES_MAX || !range.created.contains(&key.token.get()) {
                return;
            }
            if detail != KeyDetail::Whole {
                key.value = KeyValue::from_log(ValueForm::Plain, &[]);
            }
            (count, bytes) = (count + 1, bytes + size(&key));
            let rank = if is_by_name { count } else { key.token.get() };
            kept.insert(if is_descending { u64::MAX - rank } else { rank }, key);
            if range.limit.is_some_and(|limit| count > limit) {
                bytes -= kept.pop_last().map_or(0, |(_, key)| size(&key));
            }
        };
        let scanned = self.keys.scan_etcd(range.keys.scope().as_str(), &mut keep).await;
        let revision = scanned.map_err(|problem| self.refusal(&problem))?;
        if bytes > RESPONSE_BYTES_MAX {
            return Err(refusal::own(
                Code::InvalidArgument,
                format_args!(
                    "too_large: the keys have more than the {RESPONSE_BYTES_MAX} bytes of a response: leave out the values, or \
                     page with limit and min_create_revision in order of creation"
                ),
            ));
        }
        Ok((OperationResult { keys: kept.into_values().collect(), count }, revision))
    }

    /// Deletes the names that a prefix has now, in several transactions.
    pub(super) async fn delete_large(
        &self,
        keys: KeySelection,
        detail: KeyDetail,
    ) -> Result<(OperationResult, Revision), Status> {
        let limit = (detail == KeyDetail::Nothing).then_some(NAMES_PER_SCAN);
        let mut range = KeyRange { limit, ..KeyRange::of(keys) };
        let mut deleted = OperationResult { keys: Vec::new(), count: 0 };
        loop {
            let read = self.read_large(&range, detail).await;
            let (found, mut revision) = read.map_err(|status| after_deleting(deleted.count, status))?;
            // Newer keys stay, so that writers can't keep this loop running.
            range.created = 0..=revision.get().min(*range.created.end());
            for some in found.keys.chunks(SMALL_TRANSACTION_SIZE_MAX) {
                let deletes =
                    some.iter().map(|key| KeyOperation::Delete(KeySelection::One(key.name.clone())));
                let done = self.transact(self.transaction(vec![], deletes.collect(), vec![])).await;
                let (outcome, at) = done.map_err(|status| after_deleting(deleted.count, status))?;
                revision = at;
                for result in outcome.results {
                    deleted.count += result.count;
                    deleted.keys.extend(result.keys.into_iter().filter(|_| limit.is_none()));
                }
            }
            if found.count == found.keys.len() as u64 {
                return Ok((deleted, revision));
            }
        }
    }
}

/// The error of a delete that has already ended `count` keys, and so must not be reported as refused.
fn after_deleting(count: u64, status: Status) -> Status {
    match (count, status.code()) {
        (0, _) => status,
        (_, Code::Unavailable) => TIMED_OUT.into(),
        _ => {
            refusal::own(Code::Aborted, format_args!("only {count} keys were deleted: {}", status.message()))
        }
    }
}
