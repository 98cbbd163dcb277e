//! `CLIENT TRACKING`: tells a client once when a key that it has read changes. Waiters and holders of rueidis rely on that.
//!
//! Each tracked key has a watch from the revision of its read, so no change is missed. When in doubt, the key is invalidated.

use super::pushes::{Push, PushSource, watch_changes};
use super::{RedisConnection, Served};
use crate::redis::answer::{RedisAnswer, RespVersion};
use crate::redis::command::is;
use crate::redis::decide::{Decided, TrackingUse};
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::limits::{AWAITED_MAX, KEY_BYTES_MAX, WATCHES_MAX};
use crate::redis::names::key_of;
use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::join_all;
use kunci_core::key::{KeyEvent, KeySelection};
use kunci_types::{ResourceName, Revision};
use std::collections::BTreeMap;

/// Which keys are tracked.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum TrackingMode {
    /// All that the client reads.
    #[default]
    Reads,
    /// Those of a command after `CLIENT CACHING YES`.
    OptIn,
    /// All but those of a command after `CLIENT CACHING NO`.
    OptOut,
    /// All with certain prefixes, read or not.
    Broadcast,
}

/// The tracking of one connection.
#[derive(Default)]
pub(super) struct Tracking {
    mode: TrackingMode,
    /// `NOLOOP`
    skips_own_writes: bool,
    /// Whether `CLIENT CACHING` was the last command.
    has_exception: bool,
    keys: BTreeMap<ResourceName, TrackedKey>,
    /// Each prefix of `BCAST`, and its watch.
    prefixes: Vec<(Bytes, PushSource)>,
}

struct TrackedKey {
    read_at: Revision,
    existed: bool,
    _source: PushSource,
}

impl Tracking {
    pub(super) const fn has_exception(&self) -> bool {
        self.has_exception
    }

    fn flags(&self) -> Vec<&'static str> {
        let (mode, exception) = match self.mode {
            TrackingMode::Reads => (None, None),
            TrackingMode::OptIn => (Some("optin"), Some("caching-yes")),
            TrackingMode::OptOut => (Some("optout"), Some("caching-no")),
            TrackingMode::Broadcast => (Some("bcast"), None),
        };
        let exception = exception.filter(|_| self.has_exception);
        [Some("on"), mode, exception, self.skips_own_writes.then_some("noloop")]
            .into_iter()
            .flatten()
            .collect()
    }

    /// The options of `CLIENT TRACKING ON`, and its prefixes.
    fn parse(mut options: &[Bytes]) -> CommandResult<(Self, Vec<&[u8]>)> {
        let (mut tracking, mut prefixes) = (Self::default(), Vec::new());
        while let [option, rest @ ..] = options {
            options = rest;
            match (option.to_ascii_lowercase().as_slice(), rest, tracking.mode) {
                (b"optin", _, TrackingMode::Reads) => tracking.mode = TrackingMode::OptIn,
                (b"optout", _, TrackingMode::Reads) => tracking.mode = TrackingMode::OptOut,
                (b"bcast", _, TrackingMode::Reads) => tracking.mode = TrackingMode::Broadcast,
                (b"noloop", ..) => tracking.skips_own_writes = true,
                (b"prefix", [prefix, rest @ ..], _)
                    if prefixes.len() < AWAITED_MAX && prefix.len() <= KEY_BYTES_MAX =>
                {
                    prefixes.push(&prefix[..]);
                    options = rest;
                }
                (b"redirect", ..) => {
                    return Err(CommandFault::refused("CLIENT TRACKING has no REDIRECT: use RESP3"));
                }
                _ => return Err(CommandFault::syntax()),
            }
        }
        match tracking.mode {
            TrackingMode::Broadcast if tracking.skips_own_writes => {
                Err(CommandFault::refused("BCAST has no NOLOOP"))
            }
            TrackingMode::Broadcast if prefixes.is_empty() => Ok((tracking, vec![b""])),
            TrackingMode::Broadcast => Ok((tracking, prefixes)),
            _ if prefixes.is_empty() => Ok((tracking, prefixes)),
            _ => Err(CommandFault::mistake("PREFIX option requires BCAST mode to be enabled")),
        }
    }
}

impl RedisConnection {
    /// `CLIENT TRACKING ON | OFF …`
    pub(super) async fn set_tracking(&mut self, switch: &[u8], options: &[Bytes]) -> Served {
        if is(switch, "off") {
            self.tracking = None;
            return Ok(RedisAnswer::OK);
        }
        let (mut tracking, prefixes) =
            if is(switch, "on") { Tracking::parse(options) } else { Err(CommandFault::syntax()) }?;
        if self.tracking.as_ref().is_some_and(|old| old.mode != tracking.mode) {
            return Err(CommandFault::mistake(
                "You can't switch the mode of tracking before disabling it for this client",
            )
            .into());
        }
        if self.tracking.as_ref().is_some_and(|old| old.prefixes.len() + prefixes.len() > AWAITED_MAX) {
            return Err(
                CommandFault::refused(format_args!("a connection can track {AWAITED_MAX} prefixes")).into()
            );
        }
        for prefix in prefixes {
            // rueidis sends its options for tracking to its sentinels too.
            if self.stranger_until.is_some() {
                self.discovery.lacks_watch = true;
                break;
            }
            let keys = KeySelection::WithoutSession(self.user.database.start_of_names(prefix).into());
            let changes = watch_changes(&*self.user.keys, keys, None).await?;
            let key = |change: KeyEvent| change.after.or(change.before);
            let pushes = changes
                .map(move |change| change.and_then(key).map_or(Push::Missed, |key| Push::Changed(key.name)));
            tracking.prefixes.push((Bytes::copy_from_slice(prefix), self.pushes.add(pushes)));
        }
        if let Some(old) = self.tracking.take() {
            tracking.keys = old.keys;
            tracking.prefixes.extend(old.prefixes);
        }
        self.tracking = Some(tracking);
        Ok(RedisAnswer::OK)
    }

    /// `CLIENT GETREDIR`
    pub(super) const fn tracking_redirect(&self) -> RedisAnswer {
        RedisAnswer::Integer(if self.tracking.is_some() { 0 } else { -1 })
    }

    /// `CLIENT TRACKINGINFO`
    pub(super) fn describe_tracking(&self) -> RedisAnswer {
        let flags = self.tracking.as_ref().map_or_else(|| vec!["off"], Tracking::flags);
        let prefixes = self.tracking.iter().flat_map(|tracking| &tracking.prefixes);
        RedisAnswer::Map(vec![
            RedisAnswer::text("flags"),
            RedisAnswer::Set(flags.into_iter().map(RedisAnswer::text).collect()),
            RedisAnswer::text("redirect"),
            self.tracking_redirect(),
            RedisAnswer::text("prefixes"),
            RedisAnswer::List(prefixes.map(|(prefix, _)| RedisAnswer::text(prefix)).collect()),
        ])
    }

    /// `CLIENT CACHING YES | NO`
    pub(super) fn set_caching(&mut self, switch: &[u8]) -> CommandResult {
        let wanted = match switch.to_ascii_lowercase().as_slice() {
            b"yes" => TrackingMode::OptIn,
            b"no" => TrackingMode::OptOut,
            _ => return Err(CommandFault::syntax()),
        };
        let tracking =
            self.tracking.as_mut().filter(|tracking| tracking.mode == wanted).ok_or_else(|| {
                CommandFault::mistake(
                    "CLIENT CACHING YES needs tracking in OPTIN mode, and NO needs it in OPTOUT mode",
                )
            })?;
        tracking.has_exception = true;
        Ok(RedisAnswer::OK)
    }

    pub(super) fn tracking_use(&self) -> TrackingUse {
        let Some(tracking) = &self.tracking else { return TrackingUse::Off };
        let tracks_reads = match tracking.mode {
            TrackingMode::Reads => true,
            TrackingMode::OptIn => tracking.has_exception,
            TrackingMode::OptOut => !tracking.has_exception,
            TrackingMode::Broadcast => false,
        };
        if tracks_reads { TrackingUse::TracksReads } else { TrackingUse::SkipsReads }
    }

    pub(super) fn end_tracking_exception(&mut self) {
        self.tracking.iter_mut().for_each(|tracking| tracking.has_exception = false);
    }

    /// Stops tracking the keys that jobs have written, and begins to track those that they have read.
    pub(super) async fn track(&mut self, decided: &Decided) {
        let (Some(tracking), Some(read_at)) = (&mut self.tracking, decided.revision) else { return };
        let (footprint, mut stale) = (&decided.footprint, Vec::new());
        for name in footprint.written.keys() {
            let Some(key) = tracking.keys.remove(name) else { continue };
            // The watch may not have reported yet that another client had changed the key before.
            let is_unchanged = |changed: &u64| (*changed > 0) == key.existed && *changed <= key.read_at.get();
            if !(tracking.skips_own_writes && footprint.looked.get(name).is_some_and(is_unchanged)) {
                stale.push(name.clone());
            }
        }
        let new: Vec<_> =
            footprint.tracked.iter().filter(|name| !tracking.keys.contains_key(*name)).collect();
        let watches = new
            .iter()
            .map(|name| watch_changes(&*self.user.keys, KeySelection::One((*name).clone()), Some(read_at)));
        for (name, changes) in new.iter().copied().zip(join_all(watches).await) {
            let Ok(changes) = changes else {
                stale.push(name.clone());
                continue;
            };
            if tracking.keys.len() >= WATCHES_MAX {
                let oldest =
                    tracking.keys.iter().min_by_key(|(_, key)| key.read_at).map(|(name, _)| name.clone());
                stale.extend(oldest.inspect(|name| drop(tracking.keys.remove(name))));
            }
            let existed =
                footprint.written.get(name).map_or(footprint.looked.get(name) != Some(&0), Option::is_some);
            let changed = name.clone();
            let _source = self.pushes.add(changes.take(1).map(move |_| Push::Changed(changed.clone())));
            tracking.keys.insert(name.clone(), TrackedKey { read_at, existed, _source });
        }
        // After the answers that are about to be written, so that the client doesn't cache those.
        if !stale.is_empty() {
            self.pushes.add_once(stale.into_iter().map(Push::Changed).collect());
        }
    }

    /// Tells the client that a key has changed. It isn't tracked until the client reads it again.
    pub(super) fn invalidate(&mut self, name: &ResourceName) {
        let Some(tracking) = &mut self.tracking else { return };
        tracking.keys.remove(name);
        if let Some(key) = key_of(name).filter(|_| self.wire.version == RespVersion::Three) {
            let keys = RedisAnswer::List(vec![RedisAnswer::text(key)]);
            self.wire.answer(&RedisAnswer::Push(vec![RedisAnswer::text("invalidate"), keys]));
        }
    }
}
