//! Decides what a request does to its session, and answers the calls that change nothing.

use super::check::{CheckedCall, TreeWriter};
use crate::records::countdown::Countdown;
use crate::records::feature_level::FeatureLevel;
use crate::records::key::KeyRefusal;
use crate::records::key::tree::{
    CallOutcome, CallResult, ConnectionNumber, TreeAction, TreeCalls, TreeReply, TreeRequest, ZnodeFault,
    ZnodeRead,
};
use crate::records::session_record::{SessionKind, SessionRecord, TreeSession};
use crate::state::table::LockTable;
use crate::state::view::View;
use alloc::vec::Vec;
use kunci_types::{AccessMode, Origin, Ttl};

/// No further call is run once the results have this many bytes of data and names.
const REPLY_BYTES: usize = 256 << 10;
/// Where access is required, a session can be resumed for this many timeouts after its last keep-alive. Otherwise a client
/// whose credentials were revoked could keep its locks by reconnecting.
const TIMEOUTS_WITHOUT_PROOF: u64 = 3;

/// A request that isn't refused as a whole.
pub(super) enum TreeDecision<'a> {
    Unchanged(TreeReply),
    Extend(SessionRecord, TreeReply),
    Close,
    Run(&'a TreeCalls),
}

impl LockTable {
    /// The timeout that a ZooKeeper session gets when its client asks for this one.
    pub fn tree_timeout(&self, wanted: Ttl) -> Ttl {
        let policy = self.policy();
        let max_ms = policy.ttl_ms_max.min(policy.longest_key_life_ms(0) / 11 * 10).min(i32::MAX as u64);
        Ttl::from_ms(wanted.as_ms().max(policy.ttl_ms_min).min(max_ms).max(1))
    }

    /// How many znodes clients have created.
    pub fn znode_count(&self) -> u64 {
        self.store.index().tree.created_count
    }

    /// How many sessions of ZooKeeper clients there are.
    pub fn tree_session_count(&self) -> u64 {
        self.store.index().tree.session_count
    }
}

impl View<'_> {
    pub(super) fn decide_tree<'r>(
        &self,
        request: &'r TreeRequest,
        origin: &Origin,
    ) -> Result<TreeDecision<'r>, KeyRefusal> {
        let (id, now) = (request.session, self.now());
        let Some(session) = self.store.session(id) else {
            let TreeAction::Begin { password, timeout } = request.action else {
                return Ok(TreeDecision::Unchanged(TreeReply::Expired));
            };
            self.check_room_for_session(origin).map_err(KeyRefusal::OverLimit)?;
            let own =
                TreeSession { password, connection: 1, timeout: self.tree_timeout(timeout), proven_at: now };
            let (countdown, kind) = (Countdown::start(now, own.ttl()), SessionKind::Tree(own));
            return Ok(self
                .extend(&SessionRecord { id, countdown, began_at: now, origin: origin.clone(), kind }, own));
        };
        let Some(own) = session.of_tree() else { return Ok(TreeDecision::Unchanged(TreeReply::Expired)) };
        let is_last = |number: &ConnectionNumber| number.0 == own.connection;
        #[cfg(kunci_inject)]
        let is_last =
            |number| is_last(number) || crate::injected::is(crate::injected::Bug::OldConnectionWrites);
        Ok(match &request.action {
            TreeAction::Resume { password, timeout }
                if *password == own.password && !self.lacks_proof(own) =>
            {
                let timeout = self.tree_timeout(*timeout);
                self.extend(session, TreeSession { connection: own.connection + 1, timeout, ..own })
            }
            TreeAction::Begin { .. } | TreeAction::Resume { .. } => {
                TreeDecision::Unchanged(TreeReply::Expired)
            }
            TreeAction::KeepAlive(number) if is_last(number) => {
                self.extend(session, TreeSession { proven_at: now, ..own })
            }
            TreeAction::Close(number) if is_last(number) => TreeDecision::Close,
            TreeAction::Run(number, calls) if is_last(number) => TreeDecision::Run(calls),
            TreeAction::KeepAlive(_) | TreeAction::Close(_) | TreeAction::Run(..) => {
                TreeDecision::Unchanged(TreeReply::Moved)
            }
        })
    }

    fn lacks_proof(&self, own: TreeSession) -> bool {
        self.access.mode() == AccessMode::Required
            && self.now().ms_since(own.proven_at) > TIMEOUTS_WITHOUT_PROOF * own.timeout.as_ms()
    }

    fn extend<'r>(&self, session: &SessionRecord, own: TreeSession) -> TreeDecision<'r> {
        if session.countdown.is_last()
            || self.policy().check_key_hold(self.now().ms_since(session.began_at), own.ttl()).is_err()
        {
            return TreeDecision::Unchanged(TreeReply::Expired);
        }
        // It is never shortened: a late request of an abandoned connection may have a shorter timeout than the client counts on.
        let (fresh, kind) = (Countdown::start(self.now(), own.ttl()), SessionKind::Tree(own));
        let countdown = session.countdown.kept(fresh, &self.head);
        let reply =
            TreeReply::Extended { connection: ConnectionNumber(own.connection), timeout: own.timeout };
        TreeDecision::Extend(SessionRecord { countdown, kind, ..session.clone() }, reply)
    }

    /// The reply to a request that would change nothing.
    pub(crate) fn answer_tree(
        &self,
        request: &TreeRequest,
        origin: &Origin,
    ) -> Result<Option<TreeReply>, KeyRefusal> {
        let run = match self.decide_tree(request, origin)? {
            TreeDecision::Unchanged(reply) => return Ok(Some(reply)),
            TreeDecision::Extend(..) | TreeDecision::Close => return Ok(None),
            TreeDecision::Run(run) => run,
        };
        let (writer, mut ran) = (TreeWriter { session: request.session, run, origin }, RanCalls::default());
        while let Some(checked) = ran.check_next(self, &writer)? {
            let CheckedCall { edits, result } = checked;
            if !edits.is_empty() {
                return Ok(None);
            }
            ran.push(CallOutcome { revision: self.revision(), result });
        }
        Ok(Some(TreeReply::Ran(ran.outcomes)))
    }
}

/// The outcomes of a request's calls so far.
#[derive(Default)]
pub(super) struct RanCalls {
    pub(super) outcomes: Vec<CallOutcome>,
    bytes: usize,
}

impl RanCalls {
    /// Checks the next call; `None` when the reply is complete. A refusal says that nothing was changed, so only a request's first
    /// call gets one.
    pub(super) fn check_next(
        &self,
        view: &View<'_>,
        writer: &TreeWriter<'_>,
    ) -> Result<Option<CheckedCall>, KeyRefusal> {
        // The client's node makes a long listing itself, which must not show the writes of later calls.
        let is_listing =
            |last: &CallOutcome| last.result == CallResult::Failed(0, ZnodeFault::TooManyChildren);
        if self.outcomes.last().is_some_and(is_listing) && view.feature_level() >= FeatureLevel::RECIPES {
            return Ok(None);
        }
        let next = writer.run.calls.get(self.outcomes.len()).filter(|_| self.bytes < REPLY_BYTES);
        let checked = next.map(|call| view.check_call(call, writer)).transpose();
        if self.outcomes.is_empty() { checked } else { Ok(checked.ok().flatten()) }
    }

    pub(super) fn push(&mut self, outcome: CallOutcome) {
        self.bytes += match &outcome.result {
            CallResult::Read(stat, ZnodeRead::Data(_)) => stat.data_bytes as usize,
            CallResult::Read(_, ZnodeRead::Children(names)) => names.len(),
            CallResult::Read(_, ZnodeRead::Acl(acl)) => acl.bytes() as usize,
            CallResult::Read(_, ZnodeRead::Nothing) | CallResult::Written(_) | CallResult::Failed(..) => 0,
        };
        self.outcomes.push(outcome);
    }
}
