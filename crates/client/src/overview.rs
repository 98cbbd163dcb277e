//! The calls for observers and operators: lists, queues, history, events and forced releases.

use crate::calls::force::FORCE_ROUND;
use crate::calls::watch::{Watch, Watched};
use crate::calls::{Calls, PageRequest};
use crate::client::Client;
use crate::error::Error;
use crate::protocol::status::Status;
use kunci_api::wire::{
    Code, EventBody, ForceMode, ForceReleaseRequest, Forced, ListedBody, Problem, WaiterBody,
};
use kunci_types::{FencingToken, Reason, ResourceName};
use std::time::Duration;

/// A resource and its status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedResource {
    /// The whole name, including the prefix.
    pub resource: String,
    /// Whether it is held, and by whom.
    pub status: Status,
}

/// The resources under a prefix, and the position from which a watch misses no later event.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ResourceListing {
    /// The resources, in the order of their names.
    pub resources: Vec<ListedResource>,
    /// An opaque text for [`Client::watch_from`]. A long list may already show some of the events after it.
    pub cursor: String,
}

/// A waiter of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueuedOwner {
    /// The name that will be shown as the holder once the request is granted.
    pub owner: String,
    /// How long it has waited.
    pub waited: Duration,
    /// How long it goes on waiting at most.
    pub remaining: Duration,
}

/// An event of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockEvent {
    /// The cluster's revision after the event. Each cell of a federation counts its own.
    pub revision: u64,
    /// The kind of event, such as `granted`, `released` or `expired`.
    pub kind: String,
    /// The resource; an event about the cluster or about a prefix has none.
    pub resource: Option<String>,
    /// The prefix that was closed or opened.
    pub prefix: Option<String>,
    /// The owner of the lock or the wait.
    pub owner: Option<String>,
    /// The grant token of the lease.
    pub token: Option<FencingToken>,
}

impl From<EventBody> for LockEvent {
    fn from(body: EventBody) -> Self {
        Self {
            revision: body.revision,
            kind: body.kind.into_owned(),
            resource: body.resource,
            prefix: body.prefix,
            owner: body.owner,
            token: body.fencing_token.and_then(|token| FencingToken::presented(token).ok()),
        }
    }
}

impl Client {
    /// The resources whose names begin with `prefix` and that are held, closed or waited for, in the order of their names.
    ///
    /// ```
    /// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
    /// # fn main() { node::run(async |address| {
    /// # let client = kunci_client::Client::connect([address]).await?;
    /// let lock = client.lock("orders/42").acquire().await?;
    /// let listed = client.list("orders/").await?;
    /// assert_eq!(listed[0].resource, "orders/42");
    ///
    /// client.force_release_now("orders/42", lock.grant_token(), "its machine is gone").await?;
    /// assert!(client.list("orders/").await?.is_empty());
    /// let history = client.history("orders/42").await?;
    /// assert!(history.iter().any(|event| event.kind == "forced"));
    /// # Ok(()) }) }
    /// ```
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn list(&self, prefix: impl Into<String>) -> Result<Vec<ListedResource>, Error> {
        Ok(self.listing(prefix).await?.resources)
    }

    /// As [`Client::list`], with a cursor from which to watch the prefix.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let listing = client.listing("orders/").await?;
    /// let changes = client.watch_from("orders/", listing.cursor).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn listing(&self, prefix: impl Into<String>) -> Result<ResourceListing, Error> {
        let prefix = Some(prefix.into()).filter(|prefix| !prefix.is_empty());
        let mut page = PageRequest { prefix, after: None, limit: None };
        let (mut resources, mut first_cursor) = (Vec::new(), None);
        loop {
            let body = Calls::of(self).list(&page).await?;
            let cursor = first_cursor.or(body.cursor).unwrap_or_else(|| body.revision.to_string());
            let listed = |body: ListedBody| {
                Ok(ListedResource { resource: body.resource.clone(), status: Status::read(body)? })
            };
            resources.extend(body.locks.into_iter().map(listed).collect::<Result<Vec<_>, Error>>()?);
            page.after = body.next;
            if page.after.is_none() {
                return Ok(ResourceListing { resources, cursor });
            }
            first_cursor = Some(cursor);
        }
    }

    /// The waiters of a resource, in order.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// for waiter in client.queue("orders/42").await? {
    ///     println!("{} has waited {:?}", waiter.owner, waiter.waited);
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`Invalid`](crate::ErrorKind::Invalid) if the name is invalid, and the [common
    /// errors](crate::Error#common-errors).
    pub async fn queue(&self, resource: impl AsRef<str>) -> Result<Vec<QueuedOwner>, Error> {
        let waiter = |waiter: WaiterBody| QueuedOwner {
            owner: waiter.owner,
            waited: Duration::from_millis(waiter.waited_ms),
            remaining: Duration::from_millis(waiter.wait_remaining_ms),
        };
        let body = Calls::of(self).queue(&name(resource)?).await?;
        Ok(body.waiters.into_iter().map(waiter).collect())
    }

    /// The events of a resource, the oldest first, as far back as the cluster keeps them.
    ///
    /// # Errors
    /// [`Invalid`](crate::ErrorKind::Invalid) if the name is invalid, and the [common
    /// errors](crate::Error#common-errors).
    pub async fn history(&self, resource: impl AsRef<str>) -> Result<Vec<LockEvent>, Error> {
        let body = Calls::of(self).history(&name(resource)?).await?;
        Ok(body.events.into_iter().map(LockEvent::from).collect())
    }

    /// The events, from now on, of the resources whose names begin with `prefix`. The stream has every event that
    /// happens after this has returned.
    ///
    /// ```
    /// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
    /// # fn main() { node::run(async |address| {
    /// # let client = kunci_client::Client::connect([address]).await?;
    /// let mut events = client.watch("orders/").await?;
    /// client.lock("orders/42").acquire().await?.release().await?;
    /// let granted = events.next().await?;
    /// assert_eq!(granted.kind, "granted");
    ///
    /// let mut later = client.watch_after("orders/", granted.revision).await?;
    /// assert_eq!(later.next().await?.kind, "released");
    /// # Ok(()) }) }
    /// ```
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn watch(&self, prefix: impl Into<String>) -> Result<LockEvents, Error> {
        LockEvents::begin(self, prefix.into(), None).await
    }

    /// As [`Client::watch`], for the events after `revision`, such as the [`LockEvent::revision`] that a program
    /// handled last.
    ///
    /// # Errors
    /// As [`Client::watch`]. Refused with [`Code::Compacted`] when those events aren't kept any more, and with
    /// [`Code::OtherHistory`] when the cluster hasn't reached this revision. A prefix that spans several cells has
    /// no single revision, and is refused with [`Code::OtherCluster`]: use [`Client::watch_from`].
    pub async fn watch_after(&self, prefix: impl Into<String>, revision: u64) -> Result<LockEvents, Error> {
        self.watch_from(prefix, revision.to_string()).await
    }

    /// As [`Client::watch`], for the events after the [`ResourceListing::cursor`] or [`LockEvents::cursor`] of the same prefix.
    ///
    /// # Errors
    /// As [`Client::watch_after`], and [`Invalid`](crate::ErrorKind::Invalid) if the text isn't a cursor.
    pub async fn watch_from(
        &self,
        prefix: impl Into<String>,
        cursor: impl Into<String>,
    ) -> Result<LockEvents, Error> {
        LockEvents::begin(self, prefix.into(), Some(cursor.into())).await
    }

    /// Ends the lease with this [grant token](crate::HeldLock::grant_token), without its holder's proof. Its holder and
    /// the history show `reason`. It returns when the lock has passed on: when the holder has released it, or its lease has run out.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// if let Status::Held { token, .. } = client.status("orders/42").await? {
    ///     client.force_release("orders/42", token, "it hangs").await?;
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`LeaseEnded`](crate::ErrorKind::LeaseEnded) if that lease isn't current,
    /// [`Invalid`](crate::ErrorKind::Invalid) if the name or the reason is invalid, and the [common
    /// errors](crate::Error#common-errors).
    pub async fn force_release(
        &self,
        resource: impl AsRef<str>,
        token: FencingToken,
        reason: impl AsRef<str>,
    ) -> Result<(), Error> {
        self.force(resource.as_ref(), token, reason.as_ref(), FORCE_ROUND).await
    }

    /// As [`Client::force_release`], but the lock passes on at once. It is for a holder that is known to be dead: a living one would
    /// work beside the next.
    ///
    /// # Errors
    /// As [`Client::force_release`].
    pub async fn force_release_now(
        &self,
        resource: impl AsRef<str>,
        token: FencingToken,
        reason: impl AsRef<str>,
    ) -> Result<(), Error> {
        self.force(resource.as_ref(), token, reason.as_ref(), ForceMode::Now).await
    }

    async fn force(
        &self,
        resource: &str,
        token: FencingToken,
        reason: &str,
        mode: ForceMode,
    ) -> Result<(), Error> {
        let (calls, forced) =
            (Calls::of(self), Forced { token, reason: Reason::parse(reason).map_err(Error::invalid)? });
        let body = calls
            .force_release(&name(resource)?, &ForceReleaseRequest::from(&forced).with_mode(mode))
            .await?;
        calls.until_passed_on(&body.waits_for, &forced.reason).await
    }
}

fn name(resource: impl AsRef<str>) -> Result<ResourceName, Error> {
    ResourceName::parse_listed(resource.as_ref()).map_err(Error::invalid)
}

/// A stream of events. If its server fails, the stream goes on at the next one without a gap.
#[derive(Debug)]
pub struct LockEvents {
    /// `None` once another cluster has answered.
    watch: Option<Watch>,
}

impl LockEvents {
    async fn begin(client: &Client, prefix: String, after: Option<String>) -> Result<Self, Error> {
        let mut watch = Calls::of(client).watch_from(Some(prefix), after);
        client.context().runtime.inside(watch.begin()).await?;
        Ok(Self { watch: Some(watch) })
    }

    /// The position after the last event, as an opaque text for [`Client::watch_from`]. It may be `None` before the first
    /// event, and is `None` once another cluster has answered.
    pub fn cursor(&self) -> Option<&str> {
        self.watch.as_ref()?.cursor()
    }

    /// Waits for the next event without a time limit. If this is dropped, no event is lost.
    ///
    /// # Errors
    /// [`Refused`](crate::ErrorKind::Refused) with one of these codes:
    ///
    /// - [`Code::Compacted`] if the cluster discarded events before they were read, or names have moved to another cell.
    /// - [`Code::Unauthenticated`] or [`Code::Forbidden`] if the client may no longer watch.
    /// - [`Code::OtherHistory`] at every call, once another cluster answers at the same addresses.
    pub async fn next(&mut self) -> Result<LockEvent, Error> {
        while let Some(watch) = &mut self.watch {
            match watch.next().await? {
                Watched::Event(event) => return Ok((*event).into()),
                Watched::Interrupted(why) => tracing::debug!(%why, "a stream of events broke off"),
                Watched::Connected => {}
                Watched::OtherCluster => self.watch = None,
            }
        }
        let detail = "another cluster answers, with revisions of its own: watch and list the locks again";
        Err(Error::refused(Problem::new(Code::OtherHistory, detail)))
    }
}

#[cfg(test)]
mod tests;
