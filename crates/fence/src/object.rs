//! Objects that late writers can't change, in stores with conditional writes: S3 and compatible stores, Google Cloud
//! Storage and Azure, by the crate `object_store`.
//!
//! The caller provides the connection to the store, and its credentials.
//!
//! The token is kept in the object itself, in a line before its value, and each write replaces exactly the version that was
//! read before it. It has to be in the content: an S3 ETag is a digest of the content alone, so a token in the metadata
//! could change while the ETag stays, and a late writer's condition would still hold. It can't be in an object beside it:
//! no store compares one object and writes another in one step.

mod header;
mod history;
mod probe;

pub use probe::{Unfit, probe};

use crate::gate::{Admitted, Rejected};
use bytes::Bytes;
use header::{ContentKind, Header};
use history::{History, Landed};
use kunci_types::{FencingToken, ResourceName};
use object_store::path::Path;
use object_store::{
    Attributes, Error, GetOptions, GetResult, ObjectStore, PutMode, PutOptions, PutPayload, PutResult,
    UpdateVersion,
};
use probe::Conditions;
use std::sync::Arc;

/// The largest value, in bytes. Write larger data to a separate object once, and store that object's name here.
pub const VALUE_BYTES_MAX: u64 = 8 << 20;

/// How often a write is repeated when others wrote first. Only holders of the same resource write the object, so one
/// attempt is usually enough.
const TRIES_MAX: usize = 64;

/// Why a write didn't happen, or may not have.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// A larger token was admitted before.
    #[error(transparent)]
    Rejected(#[from] Rejected),
    /// Another writer wrote between each read and the write that followed it. Nothing was written.
    #[error("others wrote {path} first, {TRIES_MAX} times in a row: try again")]
    Contended {
        /// The object.
        path: Path,
    },
    /// The object wasn't written through the fence. Nothing was written.
    #[error(transparent)]
    NotFenced(#[from] NotFenced),
    /// The value is too large. Nothing was written.
    #[error(
        "a value of {bytes} bytes: expected at most {VALUE_BYTES_MAX}; write it to an object of its own, and its name here"
    )]
    TooLarge {
        /// Its size.
        bytes: usize,
    },
    /// The store refused or didn't answer. After a timeout the write may have happened: read before you repeat a change
    /// that mustn't be made twice; a plain put may be repeated.
    #[error("write the object: {0}")]
    Store(#[from] Error),
    /// The system gave no random number for the write's id. Nothing was written.
    #[error("name the write: {0}")]
    Random(#[source] std::io::Error),
}

/// Why an object couldn't be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The object wasn't written through the fence.
    #[error(transparent)]
    NotFenced(#[from] NotFenced),
    /// The store refused or didn't answer.
    #[error("read the object: {0}")]
    Store(#[from] Error),
}

/// An object that wasn't written through a fence. The fence never overwrites it: a program that ignores tokens writes to
/// this path, and could overwrite it again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the object {path} {why}: expected one that was written through the fence; write to another path, or move it away"
)]
pub struct NotFenced {
    /// Where it is.
    pub path: Path,
    /// What was found instead.
    pub why: &'static str,
}

/// An object as it is now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Current {
    /// The largest admitted token: that of the last write.
    pub token: FencingToken,
    /// The value; `None` when it was deleted.
    pub value: Option<Bytes>,
}

/// One object, guarded by the resource that its writers hold.
///
/// Every write has to go through here. Only the store's own permissions stop other writes to the path.
///
/// # Example
/// ```
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// use kunci_fence::object::{FencedObject, WriteError};
/// use kunci_fence::{FencingToken, ResourceName};
/// use object_store::memory::InMemory;
/// use std::sync::Arc;
///
/// let resource = ResourceName::parse("reports/nightly").unwrap();
/// let report = FencedObject::new(Arc::new(InMemory::new()), "reports/nightly.txt".into(), resource);
/// let token = |number| FencingToken::presented(number).unwrap();
///
/// report.put(token(7), "under 7").await?;
/// let Err(WriteError::Rejected(rejected)) = report.put(token(6), "late").await else { panic!() };
/// assert_eq!((rejected.found, rejected.kept), (token(6), token(7)));
/// assert_eq!(report.get().await.unwrap().unwrap().value.unwrap(), "under 7");
/// # Ok::<(), WriteError>(()) }).unwrap();
/// ```
#[derive(Clone, Debug)]
pub struct FencedObject {
    store: Arc<dyn ObjectStore>,
    path: Path,
    resource: ResourceName,
    conditions: Arc<Conditions>,
}

/// The state of the object when a write read it.
enum Before {
    Nothing,
    Object { header: Header, value: Bytes, version: UpdateVersion, history: History },
}

/// Whether it is safe to make a change a second time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repeat {
    IsHarmless,
    Harms,
}

impl FencedObject {
    /// A fenced object, whether it exists yet or not.
    ///
    /// The store has to honour conditions. To test that, the first creation and the first replacement through this value and
    /// its clones are sent twice, and fail with [`WriteError::Store`] if the store accepts both. [`probe()`] finds such a
    /// store before any data is written.
    pub fn new(store: Arc<dyn ObjectStore>, path: Path, resource: ResourceName) -> Self {
        Self { store, path, resource, conditions: Arc::default() }
    }

    /// Reads the object; `None` when nobody has written it yet.
    ///
    /// # Errors
    /// [`ReadError::Store`] if the store refuses or doesn't answer, and [`ReadError::NotFenced`] if the object
    /// wasn't written through a fence.
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::{FencingToken, ResourceName};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
    /// # let store = std::sync::Arc::new(object_store::memory::InMemory::new());
    /// # let object = kunci_fence::object::FencedObject::new(store, "order.txt".into(), orders);
    /// assert!(object.get().await?.is_none());
    /// object.put(token, "paid").await?;
    /// assert_eq!(object.get().await?.and_then(|current| current.value), Some("paid".into()));
    /// # Ok(()) }
    /// ```
    pub async fn get(&self) -> Result<Option<Current>, ReadError> {
        Ok(match self.find().await? {
            Before::Nothing => None,
            Before::Object { header, value, .. } => {
                let value = (header.kind == ContentKind::Value).then_some(value);
                Some(Current { token: header.token, value })
            }
        })
    }

    /// Writes a value under a token. May be repeated when its outcome isn't known.
    ///
    /// # Errors
    /// - [`WriteError::Rejected`] if a larger token was admitted before: the lease of this one has ended.
    /// - [`WriteError::NotFenced`] if the object wasn't written through a fence.
    /// - [`WriteError::TooLarge`] if the value is larger than [`VALUE_BYTES_MAX`].
    /// - [`WriteError::Contended`] if other writers came first at every attempt.
    /// - [`WriteError::Store`] if the store refuses or doesn't answer. The write may have happened.
    /// - [`WriteError::Random`] if the system's random source fails.
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::{Admitted, FencingToken, ResourceName};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
    /// # let store = std::sync::Arc::new(object_store::memory::InMemory::new());
    /// # let object = kunci_fence::object::FencedObject::new(store, "order.txt".into(), orders);
    /// assert_eq!(object.put(token, "paid").await?, Admitted::Newer);
    /// assert_eq!(object.put(token, "shipped").await?, Admitted::Equal);
    /// # Ok(()) }
    /// ```
    pub async fn put(&self, token: FencingToken, value: impl Into<Bytes>) -> Result<Admitted, WriteError> {
        let value = value.into();
        self.write(token, |_| Some(value.clone()), Repeat::IsHarmless).await
    }

    /// Deletes the value under a token. The object stays with its token, since otherwise a late writer could create it again.
    ///
    /// # Errors
    /// As [`FencedObject::put`].
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::{FencingToken, ResourceName};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
    /// # let store = std::sync::Arc::new(object_store::memory::InMemory::new());
    /// # let object = kunci_fence::object::FencedObject::new(store, "order.txt".into(), orders);
    /// object.delete(token).await?;
    /// let older = FencingToken::presented(token.get() - 1)?;
    /// assert!(object.put(older, "late").await.is_err());
    /// # Ok(()) }
    /// ```
    pub async fn delete(&self, token: FencingToken) -> Result<Admitted, WriteError> {
        self.write(token, |_| None, Repeat::IsHarmless).await
    }

    /// Replaces the value by the result of `change` in one step, where `None` means no value. Concurrent updates are
    /// all kept. `change` may be called more than once, and only one of its results is written.
    ///
    /// # Errors
    /// As [`FencedObject::put`]. After [`WriteError::Store`] the change may have been made.
    ///
    /// # Example
    /// ```
    /// # use kunci_fence::{FencingToken, ResourceName};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let (orders, token) = (ResourceName::parse("orders/42")?, FencingToken::presented(7)?);
    /// # let store = std::sync::Arc::new(object_store::memory::InMemory::new());
    /// # let object = kunci_fence::object::FencedObject::new(store, "order.txt".into(), orders);
    /// object.put(token, "paid").await?;
    /// object.update(token, |old| old.map(|text| text.to_ascii_uppercase().into())).await?;
    /// assert_eq!(object.get().await?.and_then(|current| current.value), Some("PAID".into()));
    /// # Ok(()) }
    /// ```
    pub async fn update(
        &self,
        token: FencingToken,
        change: impl FnMut(Option<Bytes>) -> Option<Bytes>,
    ) -> Result<Admitted, WriteError> {
        self.write(token, change, Repeat::Harms).await
    }

    async fn write(
        &self,
        token: FencingToken,
        mut change: impl FnMut(Option<Bytes>) -> Option<Bytes>,
        repeat: Repeat,
    ) -> Result<Admitted, WriteError> {
        let name = kunci_process::random_u64().map_err(WriteError::Random)?;
        // After a failed conditional write: the history that it was based on, and the result to return if it was stored
        // after all.
        let mut tried: Option<(History, Admitted)> = None;
        for _ in 0..TRIES_MAX {
            let (before, mode, kept, history) = match self.find().await.map_err(WriteError::from)? {
                Before::Nothing => (None, PutMode::Create, None, History::of_nothing()),
                Before::Object { header, value, version, history } => {
                    let value = (header.kind == ContentKind::Value).then_some(value);
                    (value, PutMode::Update(version), Some(header.token), history)
                }
            };
            match (tried.map(|(base, admitted)| (history.has(name, &base), admitted)), kept) {
                (Some((Landed::Yes, admitted)), _) => return Ok(admitted),
                (_, Some(kept)) if kept > token => return Err(self.rejected(token, kept).into()),
                (Some((Landed::Unknown, _)), _) if repeat == Repeat::Harms => {
                    return Err(self.outcome_unknown());
                }
                _ => {}
            }
            let admitted = if kept == Some(token) { Admitted::Equal } else { Admitted::Newer };
            let after = change(before);
            if let Some(bytes) =
                after.as_ref().map(Bytes::len).filter(|bytes| *bytes as u64 > VALUE_BYTES_MAX)
            {
                return Err(WriteError::TooLarge { bytes });
            }
            let kind = if after.is_some() { ContentKind::Value } else { ContentKind::Deleted };
            let header = Header { token, name, kind }.to_string();
            let content: PutPayload = [Some(Bytes::from(header)), after].into_iter().flatten().collect();
            let attributes = history.followed_by(name);
            let put = || self.put_with(content.clone(), mode.clone(), attributes.clone());
            match put().await {
                Ok(_) => return Ok(self.conditions.test(&mode, put()).await.map(|()| admitted)?),
                Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => {
                    tried = Some((history, admitted));
                }
                Err(error) => return Err(error.into()),
            }
        }
        // The last write may have been stored although it reported a failed condition.
        match (self.find().await.map_err(WriteError::from)?, tried) {
            (Before::Object { history, .. }, Some((base, admitted))) => match history.has(name, &base) {
                Landed::Yes => Ok(admitted),
                Landed::No => Err(WriteError::Contended { path: self.path.clone() }),
                Landed::Unknown => Err(self.outcome_unknown()),
            },
            _ => Err(self.outcome_unknown()),
        }
    }

    /// Writes the content with its metadata, or without if the store doesn't support metadata.
    async fn put_with(
        &self,
        content: PutPayload,
        mode: PutMode,
        attributes: Attributes,
    ) -> Result<PutResult, Error> {
        let options = PutOptions { attributes, ..mode.clone().into() };
        match self.store.put_opts(&self.path, content.clone(), options).await {
            Err(Error::NotImplemented { .. } | Error::NotSupported { .. }) => {
                self.store.put_opts(&self.path, content, mode.into()).await
            }
            written => written,
        }
    }

    fn outcome_unknown(&self) -> WriteError {
        let why = format!(
            "others wrote {} meanwhile, and it no longer shows whether this write came before: read it before you repeat the change",
            self.path
        );
        Error::Generic { store: "fenced", source: why.into() }.into()
    }

    fn rejected(&self, found: FencingToken, kept: FencingToken) -> Rejected {
        Rejected { resource: self.resource.clone(), found, kept }
    }

    async fn find(&self) -> Result<Before, ReadError> {
        let found: GetResult = match self.store.get_opts(&self.path, GetOptions::default()).await {
            Ok(found) => found,
            Err(Error::NotFound { .. }) => return Ok(Before::Nothing),
            Err(error) => return Err(error.into()),
        };
        let not_fenced = |why| NotFenced { path: self.path.clone(), why };
        if found.meta.size > VALUE_BYTES_MAX + header::BYTES_MAX {
            return Err(not_fenced("is too large for a fenced one").into());
        }
        let (e_tag, version) = (found.meta.e_tag.clone(), found.meta.version.clone());
        if e_tag.is_none() && version.is_none() {
            return Err(not_fenced("has neither ETag nor version from its store").into());
        }
        let attributes = found.attributes.clone();
        let content = found.bytes().await?;
        let Some((header, value_at)) = Header::read(&content) else {
            return Err(not_fenced("doesn't begin with a line `kunci-fence …`").into());
        };
        let version = UpdateVersion { e_tag, version };
        let history = History::read(header.name, &attributes);
        Ok(Before::Object { header, value: content.slice(value_at..), version, history })
    }
}

impl From<ReadError> for WriteError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NotFenced(error) => error.into(),
            ReadError::Store(error) => error.into(),
        }
    }
}

/// Runs the examples in the manual's page on object stores as doc tests.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/fence-object-stores.md")]
struct ObjectStoresPage;
