//! Tests whether an object store honours conditional writes, which a fenced object relies on.
//!
//! The test touches only the object that it is given.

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

/// Tests whether a store honours conditions, on an object that nobody else uses; it is deleted before and after. Call
/// this once, when a program starts: a store that ignores conditions looks like any other until data is lost.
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
/// kunci_fence::object::probe(&store, &"scratch/worker-7".into()).await?;
/// # Ok(()) }
/// ```
pub async fn probe(store: &dyn ObjectStore, scratch: &Path) -> Result<(), Unfit> {
    remove(store, scratch).await?;
    let tried = try_conditions(store, scratch).await;
    let removed = remove(store, scratch).await;
    tried.and(removed)
}

async fn try_conditions(store: &dyn ObjectStore, scratch: &Path) -> Result<(), Unfit> {
    let create = |text: &'static str| store.put_opts(scratch, text.into(), PutMode::Create.into());
    let first: UpdateVersion = create("first").await.map_err(unfit)?.into();
    match create("second").await {
        Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => {}
        Ok(_) => return Err(Unfit::Ignores { condition: "If-None-Match" }),
        Err(error) => return Err(unfit(error)),
    }
    let update =
        |text: &'static str| store.put_opts(scratch, text.into(), PutMode::Update(first.clone()).into());
    update("third").await.map_err(unfit)?;
    match update("fourth").await {
        Err(Error::Precondition { .. }) => Ok(()),
        Ok(_) => Err(Unfit::Ignores { condition: "If-Match" }),
        Err(error) => Err(unfit(error)),
    }
}

async fn remove(store: &dyn ObjectStore, scratch: &Path) -> Result<(), Unfit> {
    match store.delete(scratch).await {
        Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
        Err(error) => Err(Unfit::Store(error)),
    }
}

fn unfit(error: Error) -> Unfit {
    match error {
        Error::NotImplemented { .. } | Error::NotSupported { .. } => Unfit::NotSupported(error),
        error => Unfit::Store(error),
    }
}
