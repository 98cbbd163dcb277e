//! Reports who holds a lock while the user waits for it.

use crate::cluster::environment::epoch_around;
use crate::cluster::trouble::explain_delay;
use crate::exit::Failure;
use crate::exit::refusal::with_fix;
use crate::flags::{JobArgs, WaitArguments};
use crate::output::{Output, quoted};
use crate::text::duration::{as_ms, human};
use crate::text::{kinds, names};
use kunci_api::wire::{Code, ListedBody};
use kunci_client::unstable::wire::Calls;
use kunci_types::{LockSet, ResourceName};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long a wait lasts before the holder is reported.
const SAID_AFTER: Duration = Duration::from_millis(500);
/// The longest pause between two questions. Each pause is twice the one before, since many may wait for hours.
const LOOK_EVERY_MAX: Duration = Duration::from_secs(30);
/// How long one question may take.
const LOOK_MAX: Duration = Duration::from_secs(2);
/// How much later than a status that shows it a grant may arrive.
const GRANT_LAG: Duration = Duration::from_secs(1);

/// What a status shows of the request itself. It may have been granted a moment ago, and its owner's name needn't be unique.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OwnRequest {
    /// The queue is empty, so it has been granted or hasn't arrived.
    NotQueued,
    /// One of the leases may be its own.
    PerhapsGranted,
    /// None of the leases is its own.
    NotGranted,
}

/// Why the resource isn't free.
#[derive(Clone, Debug, PartialEq, Eq)]
enum WaitCause {
    /// A lease holds it, or several overlapping leases do. `epoch` is the token of the first of them.
    Holders { epoch: u64 },
    /// It stays closed for a while after its last lease: by a lock-delay, or because the release asked for that.
    Delay,
    /// An operator's closure (a maintenance block).
    Closure,
    /// An earlier request, which needs other resources too.
    WaitersAhead,
}

/// A wait for a lock, and what was reported about it.
pub(crate) struct Queueing<'a> {
    calls: Calls,
    locks: &'a LockSet,
    wait: WaitArguments,
    /// What makes the request the start of a job.
    is_job: bool,
    output: &'a Output,
    /// Whether the cluster has refused to tell this caller who holds the lock.
    is_status_forbidden: bool,
    /// The best place in the queue so far. Nobody jumps the queue, so a worse place comes from a stale response.
    place_at_most: u64,
    began_at: Instant,
}

impl<'a> Queueing<'a> {
    /// Begins a wait about which nothing has been reported.
    pub(crate) fn new(
        calls: Calls,
        locks: &'a LockSet,
        wait: WaitArguments,
        job: &JobArgs,
        output: &'a Output,
    ) -> Self {
        Self {
            calls,
            locks,
            wait,
            is_job: job.is_job(),
            output,
            is_status_forbidden: false,
            place_at_most: u64::MAX,
            began_at: Instant::now(),
        }
    }

    /// Tells the user who holds the lock while `acquiring` runs: once after a moment, then at each change. Also tells
    /// the reason if the cluster doesn't answer.
    pub(crate) async fn during<T>(
        &mut self,
        retry_timeout: Duration,
        acquiring: impl Future<Output = Result<T, kunci_client::Error>>,
    ) -> Result<T, Failure> {
        let (calls, output) = (self.calls.clone(), self.output);
        let acquired = tokio::select! {
            biased;
            acquired = explain_delay(&calls, retry_timeout, output, acquiring) => acquired,
            never = self.talk() => match never {},
        };
        self.silently(std::future::ready(acquired)).await
    }

    /// Says nothing while `acquiring` runs. Only its failure tells who holds the lock.
    pub(crate) async fn silently<T>(
        &mut self,
        acquiring: impl Future<Output = Result<T, kunci_client::Error>>,
    ) -> Result<T, Failure> {
        match (acquiring.await, self.is_job) {
            (Ok(acquired), _) => {
                self.report_znodes().await;
                Ok(acquired)
            }
            (Err(error), false) => Err(self.explain(error.into()).await),
            (Err(error), true) => Err(self.explain_start(error.into()).await),
        }
    }

    /// Warns of a name that is the path of a lock that a ZooKeeper client holds. That lock is another resource.
    async fn report_znodes(&mut self) {
        for name in self.locks.resources().iter().take(LockSet::RESOURCES_MAX).map(ResourceName::as_str) {
            if let Some((note, Ok(path))) =
                names::note_on_path(name).map(|note| (note, ResourceName::parse(&name[1..])))
                && let Some(ListedBody { holder: Some(holder), .. }) = self.status(&path).await
                && holder.starts_with("zookeeper:")
            {
                self.output.message(&format!("{} doesn't exclude {}: {note}", quoted(name), quoted(&holder)));
            }
        }
    }

    /// Says why a job that isn't done can't run here. The advice for a plain lock, to wait longer, would seldom help.
    async fn explain_start(&mut self, failure: Failure) -> Failure {
        let problem = failure.problem();
        let (wait, fix) = match (failure.code, self.wait) {
            (Some(Code::OutOfPolicy), _) => {
                let text = problem.and_then(|problem| JobArgs::beyond_policy(&problem));
                return Failure { text: text.unwrap_or(failure.text), ..failure };
            }
            (Some(Code::TimedOut), WaitArguments::UpTo(_)) => (", and the wait is over", ""),
            (Some(Code::TimedOut), _) => (", and the time to stand by is over", ""),
            (Some(Code::Held | Code::LockDelay | Code::WaitersAhead), _) => {
                ("", "; leave --try out to stand by")
            }
            (Some(Code::Closed), _) => ("", ""),
            _ => return failure,
        };
        let words = match (self.look().await, problem) {
            (Some((_, words, _)), _) => format!(": {words}"),
            (None, Some(problem)) if wait.is_empty() => format!(": {}", problem.detail),
            (None, _) => String::new(),
        };
        Failure { text: format!("the job isn't done{wait}{words}{fix}"), ..failure }
    }

    /// Says what is in the way, if the lock was refused because it isn't free.
    async fn explain(&mut self, failure: Failure) -> Failure {
        let (code, begin) = match failure.code {
            Some(code @ (Code::Held | Code::LockDelay | Code::Closed)) => (code, String::new()),
            Some(Code::TimedOut) => (Code::TimedOut, format!("the wait is over{}, and ", self.place())),
            _ => return failure,
        };
        let Some((cause, words, _)) = self.look().await else { return failure };
        let has_subject = self.locks.is_several() || cause == WaitCause::Closure;
        let subject = if begin.is_empty() || has_subject { "" } else { "it is " };
        Failure { text: with_fix(code, &format!("{begin}{subject}{words}")), ..failure }
    }

    async fn talk(&mut self) -> Infallible {
        let (mut pause, mut said) = (SAID_AFTER, None);
        let resources = names::asked(self.locks);
        let limit = match self.wait {
            WaitArguments::NoLimit if self.is_job => "; standing by until the job is done",
            WaitArguments::NoLimit => "; the wait has no limit, --wait sets one",
            WaitArguments::Try | WaitArguments::UpTo(_) => "",
        };
        while !self.is_status_forbidden {
            sleep(pause).await;
            pause = (pause * 2).min(LOOK_EVERY_MAX);
            let Some((cause, words, own)) = self.look().await else { continue };
            match own {
                OwnRequest::NotQueued => continue,
                // The grant ends this function.
                OwnRequest::PerhapsGranted => sleep(GRANT_LAG).await,
                OwnRequest::NotGranted => {}
            }
            let found = Some((cause, self.place_at_most));
            if said != found {
                let place = self.place();
                self.output.message(&format!("waiting for {resources}{place}: {words}{limit}"));
                said = found;
            }
        }
        if self.wait != WaitArguments::Try {
            self.output.message(&format!("waiting for {resources}: you may not read who holds it{limit}"));
        }
        std::future::pending().await
    }

    /// The place in the queue, in brackets; empty if it isn't known, or the request is in several queues.
    fn place(&self) -> String {
        match self.place_at_most {
            u64::MAX => String::new(),
            0 | 1 => " (first in the queue)".to_owned(),
            place => format!(" (at most number {place} in the queue)"),
        }
    }

    /// Finds the first resource that isn't free, and returns the text for it; `None` if an answer fails or all are free.
    async fn look(&mut self) -> Option<(WaitCause, String, OwnRequest)> {
        let (mut behind_others, mut spare) = (None, self.spare_members());
        for resource in self.locks.resources() {
            let status = self.status(resource).await?;
            let subject = if self.locks.is_several() {
                format!("{} is ", quoted(resource.as_str()))
            } else {
                self.place_at_most = self.place_at_most.min(status.queue_length);
                String::new()
            };
            if let Some(closure) = &status.closure {
                // A pool with enough open members is busy, and not closed.
                let Some(left) = spare.checked_sub(1) else {
                    return Some((WaitCause::Closure, kinds::closure(closure), OwnRequest::NotGranted));
                };
                spare = left;
                continue;
            }
            if let Some((cause, words)) = self.holding(resource, &status) {
                return Some((cause, format!("{subject}{words}"), self.own_request(&status)));
            }
            if status.queue_length > u64::from(!self.locks.is_of_pool()) {
                let words = format!("{subject}free, but kept for an earlier request for several locks");
                behind_others.get_or_insert((WaitCause::WaitersAhead, words, OwnRequest::NotGranted));
            }
        }
        behind_others
    }

    /// How many of its resources the request can do without.
    fn spare_members(&self) -> usize {
        self.locks.resources().len() - self.locks.count()
    }

    fn own_request(&self, status: &ListedBody) -> OwnRequest {
        let is_new = status.held_ms.is_some_and(|ms| ms <= as_ms(self.began_at.elapsed()));
        // A status gives the age of only one lease.
        let may_have_joined = !self.locks.mode().is_exclusive() && status.holder_count > Some(1);
        match status.queue_length {
            0 => OwnRequest::NotQueued,
            _ if is_new || may_have_joined => OwnRequest::PerhapsGranted,
            _ => OwnRequest::NotGranted,
        }
    }

    async fn status(&mut self, resource: &ResourceName) -> Option<ListedBody> {
        let asking = async {
            let body = self.calls.status(resource.clone()).await?;
            // Only HTTP tells the reason and the end of a closure, and whether a delay is that of a job that is done.
            match (&body.status.closure, body.status.lock_delay_ms) {
                (Some(_), _) => self.calls.whole_status(resource).await,
                (None, Some(_)) => Ok(self.calls.whole_status(resource).await.unwrap_or(body)),
                (None, None) => Ok(body),
            }
        };
        let looked = timeout(LOOK_MAX, asking).await.ok()?.map_err(|error| error.code());
        self.is_status_forbidden = matches!(looked, Err(Some(Code::Forbidden)));
        Some(looked.ok()?.status)
    }

    /// The leases or the delay in a status, and the text for them.
    fn holding(&self, resource: &ResourceName, status: &ListedBody) -> Option<(WaitCause, String)> {
        if let Some(ms) = status.lock_delay_ms {
            let words = if status.done {
                format!("done as a job for another {}", human(ms))
            } else if status.paused {
                format!("paused for another {} after a failed run", human(ms))
            } else {
                format!("closed for another {} after its last lease", human(ms))
            };
            return Some((WaitCause::Delay, words));
        }
        let (owner, epoch) = (quoted(status.holder.as_ref()?), status.fence_epoch.or(status.fencing_token)?);
        let mode = kinds::mode(status.mode.as_deref(), status.permits_used, status.permits_of);
        let holders = kinds::holders(&owner, status.holder_count, mode);
        let since = status.held_ms.map(|ms| format!(", for {} so far", human(ms))).unwrap_or_default();
        // A request for permits doesn't wait for itself: any other holder may free the permits that it needs.
        let wants_more_permits = status.permits_of.is_some() && self.locks.mode().permits().is_some();
        let held_around = self.locks.resources().iter().filter(|name| epoch_around(name.as_str()).is_some());
        let own = if is_own(resource, status)
            && !wants_more_permits
            && held_around.count() > self.spare_members()
        {
            ": this command runs under that very lock, so it waits for itself; leave the inner `kunci` out"
        } else {
            ""
        };
        Some((
            WaitCause::Holders { epoch },
            format!("held by {holders} under fencing token {epoch}{since}{own}"),
        ))
    }
}

/// Whether this process runs under a lock that the status shows.
pub(crate) fn is_own(resource: &ResourceName, status: &ListedBody) -> bool {
    let epoch = status.fence_epoch.or(status.fencing_token);
    epoch.is_some() && epoch == epoch_around(resource.as_str())
}
