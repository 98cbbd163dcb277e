//! `Txn`. One without nested transactions becomes one kunci transaction.
//!
//! With nested ones, the compared keys are read first, and the compares are decided here. One kunci transaction then does the
//! chosen operations, unless one of those keys has changed. etcd also decides all compares before any operation.

use crate::etcd::call::EtcdCall;
use crate::etcd::kv::{compare, delete, delete_answer, put, put_answer, range, range_answer};
use crate::etcd::refusal::{
    self, COMPACTED, DUPLICATE_KEY, KEY_NOT_FOUND, TOO_MANY_OPERATIONS, TOO_MANY_REQUESTS,
};
use crate::etcd::wire::{RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse};
use kunci_core::key::{
    Compare, Compared, KeyOperation, KeyRange, KeySelection, KeyView, OperationResult, Relation,
    SMALL_TRANSACTION_SIZE_MAX,
};
use kunci_types::ResourceName;
use std::collections::BTreeMap;
use tonic::Status;

/// How often a nested transaction is tried while other clients change its keys first.
const ATTEMPTS_MAX: usize = 64;

/// The keys that a nested transaction compares, as they were read.
type ComparedKeys = BTreeMap<ResourceName, Option<KeyView>>;

impl EtcdCall {
    /// `Txn`.
    pub(crate) async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, Status> {
        let all = with_nested(&request);
        let size = |one: &&TxnRequest| one.compare.len() + one.success.len() + one.failure.len();
        if all.iter().map(size).sum::<usize>() > SMALL_TRANSACTION_SIZE_MAX {
            return Err(TOO_MANY_OPERATIONS.into());
        }
        let compares: Vec<Compare> =
            all.iter().flat_map(|one| &one.compare).map(compare).collect::<Result<_, _>>()?;
        let (then, otherwise) = (branch(&request.success)?, branch(&request.failure)?);
        if all.len() > 1 {
            all[1..].iter().try_for_each(|one| branch(&one.success).and(branch(&one.failure)).map(drop))?;
            return self
                .nested_txn(&request, compares.into_iter().map(|compare| (compare.name, None)).collect())
                .await;
        }
        let (outcome, revision) = self.transact_or_wait(self.transaction(compares, then, otherwise)).await?;
        answer(
            &request,
            &mut std::iter::once(outcome.succeeded),
            &mut outcome.results.into_iter(),
            self.header(revision),
        )
    }

    async fn nested_txn(&self, request: &TxnRequest, mut keys: ComparedKeys) -> Result<TxnResponse, Status> {
        let reads: Vec<_> = keys
            .keys()
            .map(|name| KeyOperation::Range(KeyRange::of(KeySelection::One(name.clone()))))
            .collect();
        let mut read =
            self.transact(self.transaction(Vec::new(), reads.clone(), Vec::new())).await?.0.results;
        for _ in 0..ATTEMPTS_MAX {
            keys.values_mut().zip(read).for_each(|(key, mut result)| *key = result.keys.pop());
            let (mut path, mut operations) = (Vec::new(), Vec::new());
            choose(request, &keys, &mut path, &mut operations)?;
            check_written_once(&operations)?;
            let unchanged = keys.iter().map(|(name, key)| Compare {
                name: name.clone(),
                relation: Relation::Equal,
                with: Compared::Changed(key.as_ref().map_or(0, |key| key.changed.get())),
            });
            let (outcome, revision) =
                self.transact(self.transaction(unchanged.collect(), operations, reads.clone())).await?;
            if outcome.succeeded {
                return answer(
                    request,
                    &mut path.into_iter(),
                    &mut outcome.results.into_iter(),
                    self.header(revision),
                );
            }
            read = outcome.results;
        }
        Err(TOO_MANY_REQUESTS.into())
    }
}

/// A transaction, and all that are nested in it.
fn with_nested(request: &TxnRequest) -> Vec<&TxnRequest> {
    let nested =
        request.success.iter().chain(&request.failure).filter_map(|asked| asked.request_txn.as_ref());
    std::iter::once(request).chain(nested.flat_map(with_nested)).collect()
}

/// Appends whether each transaction on the way succeeds to `path`, and the operations of its branch to `operations`.
fn choose(
    request: &TxnRequest,
    keys: &ComparedKeys,
    path: &mut Vec<bool>,
    operations: &mut Vec<KeyOperation>,
) -> Result<(), Status> {
    let compares = request.compare.iter().map(compare).collect::<Result<Vec<_>, _>>()?;
    let succeeds =
        compares.iter().all(|compare| compare.holds_for(keys.get(&compare.name).and_then(Option::as_ref)));
    path.push(succeeds);
    for asked in if succeeds { &request.success } else { &request.failure } {
        match &asked.request_txn {
            Some(nested) => choose(nested, keys, path, operations)?,
            None => operations.extend(operation(asked)?),
        }
    }
    Ok(())
}

/// The response, from what [`choose`] has appended and the results of those operations.
fn answer(
    request: &TxnRequest,
    path: &mut dyn Iterator<Item = bool>,
    results: &mut dyn Iterator<Item = OperationResult>,
    header: Option<ResponseHeader>,
) -> Result<TxnResponse, Status> {
    let succeeded = path.next().ok_or_else(refusal::unexpected_reply)?;
    let mut responses = Vec::new();
    for asked in if succeeded { &request.success } else { &request.failure } {
        let (mut response, header) = (ResponseOp::default(), header.clone());
        let mut result = || results.next().ok_or_else(refusal::unexpected_reply);
        if let Some(asked) = &asked.request_range {
            response.response_range = Some(range_answer(asked, result()?, header));
        } else if let Some(asked) = &asked.request_put {
            response.response_put = Some(put_answer(asked, &result()?, header));
        } else if let Some(asked) = &asked.request_delete_range {
            response.response_delete_range = Some(delete_answer(asked, &result()?, header));
        } else if let Some(nested) = &asked.request_txn {
            response.response_txn = Some(answer(nested, path, results, header)?);
        }
        responses.push(response);
    }
    Ok(TxnResponse { header, succeeded, responses })
}

/// The operations of one branch, without nested transactions. etcd refuses a key that is written twice in any branch, taken or not.
fn branch(asked: &[RequestOp]) -> Result<Vec<KeyOperation>, Status> {
    let operations =
        asked.iter().filter_map(|asked| operation(asked).transpose()).collect::<Result<Vec<_>, _>>()?;
    check_written_once(&operations).map(|()| operations)
}

fn check_written_once(operations: &[KeyOperation]) -> Result<(), Status> {
    for (at, operation) in operations.iter().enumerate() {
        let KeyOperation::Put(put) = operation else { continue };
        let writes_it = |(other_at, other): (usize, &KeyOperation)| match other {
            KeyOperation::Put(other) => other_at != at && other.name == put.name,
            KeyOperation::Delete(keys) => keys.scope().contains(&put.name),
            KeyOperation::Range(_) => false,
        };
        if operations.iter().enumerate().any(writes_it) {
            return Err(DUPLICATE_KEY.into());
        }
    }
    Ok(())
}

/// `None` for a nested transaction.
fn operation(asked: &RequestOp) -> Result<Option<KeyOperation>, Status> {
    match (&asked.request_range, &asked.request_put, &asked.request_delete_range, &asked.request_txn) {
        // Only the newest revision can be read, and which one that is would be known only after the transaction's writes.
        (Some(asked), None, None, None) if asked.revision > 0 => Err(COMPACTED.into()),
        (Some(asked), None, None, None) => range(asked).map(Some),
        (None, Some(asked), None, None) => put(asked).map(Some),
        (None, None, Some(asked), None) => delete(asked).map(Some),
        (None, None, None, Some(_)) => Ok(None),
        (None, None, None, None) => Err(KEY_NOT_FOUND.into()),
        _ => Err(refusal::invalid("an operation has several requests: expected one")),
    }
}
