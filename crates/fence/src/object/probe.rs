//! Tests whether an object store honours conditional writes, which a fenced object relies on.
//!
//! The test touches only the object that it is given. Other probes may use that object at the same time, so nothing deletes
//! it, and no two writes have the same content. A version that was replaced then never comes back.

use super::TRIES_MAX;
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode, UpdateVersion};

/// Why a store can't be used for a fence.
#[derive(Debug, thiserror::Error)]
pub enum Unfit {
    /// The store says that it has no conditional writes.
    #[error(
        "the store can't write on a condition: {0}; use one that can, or guard it by `kunci fence proxy`"
    )]
    NotSupported(#[source] Error),
    /// The store accepts the condition and ignores it. This is the worst case, because nothing shows it later.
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

/// Tests whether a store honours conditions, on an object that only probes use. Call this once, when a program starts: a
/// store that ignores conditions looks like any other until data is lost.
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
    for (mode, condition) in [(PutMode::Create, "If-None-Match"), (PutMode::Update(outdated), "If-Match")] {
        if write(store, scratch, mode).await? {
            return Err(Unfit::Ignores { condition });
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
