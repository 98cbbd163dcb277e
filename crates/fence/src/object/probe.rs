//! Tests whether an object store honours conditional writes, which a fenced object relies on.
//!
//! A probe touches only the object that it is given. Other probes may use that object at the same time, so nothing deletes
//! it, and no two writes have the same content. A version that was replaced then never comes back.

use super::TRIES_MAX;
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode, PutResult, UpdateVersion};
use std::sync::atomic::{AtomicBool, Ordering};

/// Why a store can't be used for a fence.
#[derive(Debug, thiserror::Error)]
pub enum Unfit {
    /// The store says that it has no conditional writes.
    #[error(
        "the store can't write on a condition: {0}; use one that can, or guard it by `kunci fence proxy`"
    )]
    NotSupported(#[source] Error),
    /// The store accepts the condition and ignores it.
    #[error(
        "the store ignores {condition}: a late writer would get through; use another store, or a newer version of it"
    )]
    Ignores {
        /// The header of S3 that it ignores.
        condition: &'static str,
    },
    /// The test itself failed.
    #[error("try the store: {0}")]
    Store(#[source] Error),
}

/// The conditions that a store has been seen to honour in the writes of one fenced object.
#[derive(Debug, Default)]
pub(super) struct Conditions {
    if_none_match: AtomicBool,
    if_match: AtomicBool,
}

impl Conditions {
    /// Tests the condition of a write that has succeeded, unless it is known. `again` repeats that write, whose condition no
    /// longer holds, so the store has to refuse it.
    pub(super) async fn test(
        &self,
        mode: &PutMode,
        again: impl Future<Output = Result<PutResult, Error>>,
    ) -> Result<(), Error> {
        let is_honoured = if *mode == PutMode::Create { &self.if_none_match } else { &self.if_match };
        if is_honoured.load(Ordering::Relaxed) {
            return Ok(());
        }
        match again.await {
            Ok(_) => return Err(Error::NotSupported { source: ignores(mode).into() }),
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => {
                is_honoured.store(true, Ordering::Relaxed);
            }
            // The write itself has succeeded, and the next one is tested instead.
            Err(_) => {}
        }
        Ok(())
    }
}

fn ignores(mode: &PutMode) -> Unfit {
    Unfit::Ignores { condition: if *mode == PutMode::Create { "If-None-Match" } else { "If-Match" } }
}

/// Tests whether a store honours conditions, on an object that only probes use. Call this when a program starts, to find an
/// unfit store before its first write does.
///
/// Any number of programs may probe with the same object at once. The object has a few bytes, and stays. The test only reads
/// and writes conditionally, so it needs no more rights than a [`FencedObject`](super::FencedObject).
///
/// The test finds a condition that is always ignored, not one that is ignored only for concurrent requests.
///
/// # Errors
/// - [`Unfit::NotSupported`] if the store has no conditional writes.
/// - [`Unfit::Ignores`] if it accepts a condition and ignores it.
/// - [`Unfit::Store`] if the test itself fails.
///
/// # Example
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let store = object_store::memory::InMemory::new();
/// kunci_fence::object::probe(&store, &"kunci-probe".into()).await?;
/// # Ok(()) }
/// ```
pub async fn probe(store: &dyn ObjectStore, scratch: &Path) -> Result<(), Unfit> {
    let outdated = replaced_version(store, scratch).await?;
    for mode in [PutMode::Create, PutMode::Update(outdated)] {
        if write(store, scratch, mode.clone()).await? {
            return Err(ignores(&mode));
        }
    }
    Ok(())
}

/// Creates the object if it is missing, and returns a version that a conditional write has replaced. It doesn't matter
/// which probe made that write.
async fn replaced_version(store: &dyn ObjectStore, scratch: &Path) -> Result<UpdateVersion, Unfit> {
    for _ in 0..TRIES_MAX {
        write(store, scratch, PutMode::Create).await?;
        // S3 may refuse a write because another one is under way, which isn't visible yet, and may fail too.
        let Some(before) = version(store, scratch).await? else { continue };
        if write(store, scratch, PutMode::Update(before.clone())).await?
            || version(store, scratch).await?.is_some_and(|after| after != before)
        {
            return Ok(before);
        }
    }
    let why = format!("it refused {TRIES_MAX} writes of {scratch} in a row, although their conditions held");
    Err(Unfit::Store(Error::Generic { store: "probed", source: why.into() }))
}

/// Writes new random content. Returns false if the store refuses the condition.
async fn write(store: &dyn ObjectStore, scratch: &Path, mode: PutMode) -> Result<bool, Unfit> {
    let random = kunci_process::random_u64()
        .map_err(|error| Unfit::Store(Error::Generic { store: "probed", source: error.into() }))?;
    match store.put_opts(scratch, format!("kunci-probe {random:016x}\n").into(), mode.into()).await {
        Ok(_) => Ok(true),
        Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Ok(false),
        Err(error) => Err(unfit(error)),
    }
}

async fn version(store: &dyn ObjectStore, scratch: &Path) -> Result<Option<UpdateVersion>, Unfit> {
    match store.get(scratch).await {
        Ok(found) => Ok(Some(UpdateVersion { e_tag: found.meta.e_tag, version: found.meta.version })),
        Err(Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(Unfit::Store(error)),
    }
}

fn unfit(error: Error) -> Unfit {
    match error {
        Error::NotImplemented { .. } | Error::NotSupported { .. } => Unfit::NotSupported(error),
        error => Unfit::Store(error),
    }
}
