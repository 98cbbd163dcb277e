//! Lets the nodes of one cluster answer as the independent servers that a Redlock client expects.
//!
//! Such a client sets one key to one value at each address, and needs a majority to succeed. So a key records the nodes through
//! which its holder has set it, and to that holder it looks free at any other node. For everybody else there is one key.
//!
//! The key ends when all its nodes, or a majority of the cluster, have released it. One release isn't enough: it may be the late
//! clean-up of an earlier attempt with the same value. Those can come only from nodes outside the holder's majority.
//!
//! A plain client that repeats a value at another node can't be told from a Redlock client. So this is done only for the keys that
//! the operator has named.

use crate::redis::draft::{Footprint, NameSource, NameState, RunContext};
use crate::redis::fault::CommandFault;
use crate::redis::glob::Glob;
use crate::redis::job::{KeyJob, Run};
use crate::{ClusterFacts, Keys};
use kunci_core::key::{KeyLife, KeyView, ValueTag};
use kunci_types::{KeyValue, ResourceName, ValueForm};

/// A shorter value, such as `1` or `locked`, doesn't identify one holder.
const VALUE_BYTES_MIN: usize = 8;
/// A value looks random if it has this many bytes, and half as many different ones.
const RANDOM_BYTES_MIN: usize = 16;
/// A Redlock client has asked all its servers within this time.
const ASKED_WITHIN_MS: u64 = 500;

/// One node as a server of Redlock.
pub(crate) struct RedlockServer<'a> {
    pub(crate) keys: &'a dyn Keys,
    pub(crate) node: ValueTag,
    /// The keys that the operator has named.
    pub(crate) patterns: &'a [Glob],
}

impl RedlockServer<'_> {
    /// As [`KeyJob::run`].
    pub(crate) fn run(&self, job: &KeyJob, source: &mut dyn NameSource, context: RunContext<'_>) -> Run {
        let mut run = job.run(source, context, &[]);
        let own = run.1.looked.keys().filter_map(|name| own_key(job, source, name));
        let own: Vec<KeyView> = own.collect();
        let set_elsewhere: Vec<&KeyView> =
            own.iter().filter(|key| !ValueTag::of(&key.value).has(self.node)).collect();
        let is_extension = |key: &&KeyView| matches!(run.1.written.get(&key.name), Some(Some(_)));
        if !set_elsewhere.iter().all(is_extension) {
            let hidden: Vec<ResourceName> = set_elsewhere.iter().map(|key| key.name.clone()).collect();
            let as_free = job.run(source, context, &hidden);
            let is_deleted = |key: &&KeyView| run.1.written.get(&key.name) == Some(&None);
            let repeated =
                set_elsewhere.iter().find_map(|key| Some((*key, repeated_ttl_ms(&as_free.1, key)?)));
            if hidden.iter().all(|name| self.is_named(name, context)) {
                if repeated.is_some() || set_elsewhere.iter().any(is_deleted) {
                    run = as_free;
                }
            } else if let Some((key, ttl_ms)) = repeated.filter(|_| run.1.written.is_empty())
                && key.remaining_ms.is_some_and(|left| left <= ttl_ms && ttl_ms - left < ASKED_WITHIN_MS)
            {
                run.0 = not_enabled(&key.name).into();
            }
        }
        self.record_nodes(&mut run.1, &own, context);
        run
    }

    /// Notes this node in the keys that a run sets, and in the holder's keys that it releases.
    fn record_nodes(&self, footprint: &mut Footprint, own: &[KeyView], context: RunContext<'_>) {
        for (name, after) in &mut footprint.written {
            let is_named = self.is_named(name, context);
            let before = own.iter().find(|key| key.name == *name && !footprint.replaced.contains(name));
            match (&mut *after, before) {
                (Some((value, life @ KeyLife::For(_))), Some(key)) => {
                    let nodes =
                        ValueTag::of(&key.value).only(ValueTag::NODES.with(ValueTag::NODES.released()));
                    *value = ValueTag::of(value)
                        .with(nodes)
                        .with(self.node)
                        .without(self.node.released())
                        .on(value.clone());
                    // A slow node may get the first request after the others have extended the lock.
                    footprint.is_timed |= is_named;
                    footprint.has_guessed_time |= is_named;
                    if is_named && key.remaining_ms.is_none_or(|left| is_shorter(*life, left)) {
                        *life = KeyLife::Kept;
                    }
                }
                (Some((value, KeyLife::For(_))), None)
                    if value.form() == ValueForm::Plain && value.tag() == 0 =>
                {
                    let bytes = value.as_bytes();
                    let names_one_holder =
                        if is_named { bytes.len() >= VALUE_BYTES_MIN } else { looks_random(bytes) };
                    if names_one_holder {
                        *value = self.node.on(value.clone());
                    }
                }
                (None, Some(key)) if is_named => {
                    *after = self.after_release(key).map(|value| (value, KeyLife::Kept));
                }
                _ => {}
            }
        }
    }

    /// The value of a key after its holder has released it at this node; `None` if the key ends.
    fn after_release(&self, key: &KeyView) -> Option<KeyValue> {
        #[cfg(kunci_inject)]
        if kunci_core::injected::is(kunci_core::injected::Bug::RedlockEndsAtOnce) {
            return None;
        }
        let tag = ValueTag::of(&key.value).without(self.node).with(self.node.released());
        let (left, released) =
            (tag.only(ValueTag::NODES).count(), tag.only(ValueTag::NODES.released()).count());
        let is_majority = |cluster: ClusterFacts| 2 * released as usize > cluster.members.len();
        let ends = left == 0 || (released > left && self.keys.cluster().is_ok_and(is_majority));
        (!ends).then(|| tag.on(key.value.clone()))
    }

    fn is_named(&self, name: &ResourceName, context: RunContext<'_>) -> bool {
        let is_match = |pattern: &Glob| context.database.key(name).is_some_and(|key| pattern.matches(&key));
        self.patterns.iter().any(is_match)
    }
}

/// The key of this name, if it has nodes and the job has its value.
fn own_key(job: &KeyJob, source: &mut dyn NameSource, name: &ResourceName) -> Option<KeyView> {
    let NameState::Held(key) = source.state(name) else { return None };
    (ValueTag::of(&key.value).has(ValueTag::NODES) && job.mentions(key.value.as_bytes())).then_some(key)
}

/// The TTL with which a run sets a key to the value that it has.
fn repeated_ttl_ms(footprint: &Footprint, key: &KeyView) -> Option<u64> {
    match footprint.written.get(&key.name)? {
        Some((value, KeyLife::For(ttl))) if value.as_bytes() == key.value.as_bytes() => Some(ttl.as_ms()),
        _ => None,
    }
}

fn is_shorter(life: KeyLife, than_ms: u64) -> bool {
    matches!(life, KeyLife::For(ttl) if ttl.as_ms() < than_ms)
}

/// Words such as `locked-by-the-nightly-job` don't: they have no digits, and no capitals after their first letter.
fn looks_random(value: &[u8]) -> bool {
    let is_unusual =
        |byte: &&u8| byte.is_ascii_digit() || byte.is_ascii_uppercase() || !byte.is_ascii_graphic();
    value.len() >= RANDOM_BYTES_MIN
        && value.iter().filter(is_unusual).count() >= RANDOM_BYTES_MIN / 4
        && different_bytes(value) >= RANDOM_BYTES_MIN / 2
}

fn different_bytes(value: &[u8]) -> usize {
    let mut is_there = [false; 256];
    value.iter().filter(|byte| !std::mem::replace(&mut is_there[usize::from(**byte)], true)).count()
}

fn not_enabled(name: &ResourceName) -> CommandFault {
    CommandFault::refused(format_args!(
        "{name} was just set to this value through another node of the same cluster: give Redlock one address, or start each \
         node with --redis-redlock and a pattern for its keys"
    ))
}
