//! Commits a renewal of many locks in parts, if one transaction can't.
//!
//! Redisson's watchdog renews 100 locks in one script, and only logs an error. A refusal would end them all while their holders
//! work. Each part is compared like any write, so a key is extended only if it still is as the script saw it.

use super::{Decided, KeyUser, OutcomeLost};
use crate::redis::clock::ClockUse;
use crate::redis::draft::{Footprint, RunContext};
use crate::redis::fault::{CommandFault, is_passing};
use crate::redis::job::KeyJob;
use crate::redis::knowledge::NameKnowledge;
use futures::future::join_all;
use kunci_core::key::{SMALL_TRANSACTION_SIZE_MAX, VALUE_BYTES_MAX};
use kunci_types::{ResourceName, ValueForm};
use std::collections::BTreeSet;
use std::time::Duration;

const PARTS_AT_ONCE: usize = 32;
/// How often the script runs for the keys that others have changed meanwhile.
const RUNS_MAX: usize = 16;
/// The time for this node's state to get those changes.
const RUN_AGAIN_AFTER: Duration = Duration::from_millis(5);

/// How a renewal is split.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Parts {
    Large,
    /// The policy refuses some key, which must not stop the others.
    OfOneKey,
}

/// Whether all that a run changes is the TTLs of keys.
pub(super) fn only_extends(footprint: &Footprint) -> bool {
    !footprint.does_more_than_extend && footprint.written.values().all(Option::is_some)
}

/// Whether a run only extends keys, among them a hash, which is how Redisson holds a lock.
pub(super) fn is_renewal(footprint: &Footprint) -> bool {
    only_extends(footprint)
        && !footprint.is_timed
        && footprint.clock_use == ClockUse::None
        && footprint.written.values().flatten().any(|(value, _)| value.form() == ValueForm::Hash)
}

impl KeyUser {
    /// Extends every key that can be extended. The answer is an error if one can't.
    pub(super) async fn renew_in_parts(
        &self,
        job: &KeyJob,
        mut context: RunContext<'_>,
        size: Parts,
    ) -> Result<Decided, OutcomeLost> {
        let (mut done, mut refusal, mut revision) = (BTreeSet::new(), None, None);
        for _ in 0..RUNS_MAX {
            let mut knowledge = NameKnowledge::new(&*self.keys);
            let (answer, footprint) = self.run_first(job, &mut knowledge, &mut context).await;
            if !is_renewal(&footprint) {
                break;
            }
            let mut is_complete = true;
            for parts in split(&footprint, &done, size).chunks(PARTS_AT_ONCE) {
                let writes: Vec<_> = parts.iter().map(|part| self.write(part)).collect();
                self.keys.allow_late(!parts.iter().any(|part| knowledge.may_shorten(part)));
                let outcomes = join_all(writes).await;
                self.keys.allow_late(false);
                for (written, part) in outcomes.into_iter().zip(parts) {
                    match written {
                        Ok((outcome, at)) if outcome.succeeded => {
                            done.extend(part.written.keys().cloned());
                            revision.get_or_insert(at);
                        }
                        Ok(_) => is_complete = false,
                        // As with any late script, the client repeats it on a new connection.
                        Err(problem) if problem.is_late() => return Err(OutcomeLost),
                        Err(problem) => {
                            let fault = CommandFault::of(&problem).ok_or(OutcomeLost)?;
                            if is_passing(&problem) {
                                return Ok(Decided::refused(fault, 1));
                            }
                            refusal = Some(fault);
                        }
                    }
                }
            }
            if is_complete {
                let decided = Decided {
                    answers: vec![answer],
                    footprint,
                    revision,
                    has_met_block: false,
                    is_closed: false,
                };
                return Ok(refusal.map_or(decided, |fault| Decided::refused(fault, 1)));
            }
            kunci_process::sleep(RUN_AGAIN_AFTER).await;
        }
        Ok(Decided::refused(CommandFault::contended(), 1))
    }
}

/// The parts for the names that aren't `done`. A hash ends its part, so that one busy lock delays few other keys.
fn split(footprint: &Footprint, done: &BTreeSet<ResourceName>, size: Parts) -> Vec<Footprint> {
    let (mut parts, mut part, mut bytes) = (Vec::new(), Footprint::default(), 0);
    for (name, changed) in footprint.looked.iter().filter(|(name, _)| !done.contains(*name)) {
        part.looked.insert(name.clone(), *changed);
        let mut is_full = 2 * part.looked.len() >= SMALL_TRANSACTION_SIZE_MAX;
        if let Some(put @ Some((value, _))) = footprint.written.get(name) {
            part.written.insert(name.clone(), put.clone());
            bytes += value.as_bytes().len();
            is_full |= size == Parts::OfOneKey || value.form() == ValueForm::Hash || bytes > VALUE_BYTES_MAX;
        }
        if is_full {
            parts.push(std::mem::take(&mut part));
            bytes = 0;
        }
    }
    parts.extend((!part.is_empty()).then_some(part));
    parts
}
