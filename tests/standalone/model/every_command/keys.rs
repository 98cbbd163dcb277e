//! Draws the commands of Redis, etcd and ZooKeeper clients.

use super::history::RandomHistory;
use super::leases::secret;
use kunci_core::command::{AskKeys, Command};
use kunci_core::key::tree::{
    AclEntry, ConnectionNumber, ReadOf, TreeAction, TreeCall, TreeCalls, TreeRequest, ZnodeAcl, ZnodeMode,
    ZnodeWrite,
};
use kunci_core::key::{
    CHANNEL_SUFFIX, Compare, Compared, KeyLife, KeyOperation, KeyRange, KeyRequest, KeySelection, Put,
    Relation, Transaction, ValueTag,
};
use kunci_types::{KeyValue, ResourceName, SessionId, ValueForm};

/// Each znode comes after its parent.
pub(super) const ZNODES: [&str; 8] = ["a", "a/1", "a/1/x", "a/2", "b", "b/1", "b/locks", "b/leases"];
/// The parents and the markers of the children that Curator's locks and semaphores create.
const RECIPES: [(&str, &str); 5] =
    [("a", "lock-"), ("a/1", "lock-"), ("a/1", "__READ__"), ("b/locks", "lock-"), ("b/leases", "lease-")];
const RECIPE_PREFIX: &str = "_c_00000000000000000000000000000000-";
const IDENTITY: &str = "digest:user:hash";

impl RandomHistory {
    pub(super) fn transact(&self, _: usize) -> Option<Command> {
        let random = &self.random;
        let compare = || Compare {
            name: self.known_name(),
            relation: random.one_of([Relation::Equal, Relation::NotEqual]),
            with: random.one_of([Compared::Created(0), Compared::Version(1), Compared::Value(plain("v"))]),
        };
        self.ask(KeyRequest::Transact(Transaction {
            owner: random.owner(),
            compares: Vec::from_iter(random.sometimes(4, compare)),
            then: random.several(random.one_of([1, 3]), || self.operation()),
            otherwise: Vec::from_iter(random.sometimes(2, || self.operation())),
        }))
    }

    fn operation(&self) -> KeyOperation {
        let random = &self.random;
        let keys = || match random.below(6) {
            0 => KeySelection::OfEtcd(random.prefix().into()),
            1 => KeySelection::WithoutSession(random.prefix().into()),
            _ => KeySelection::One(self.known_name()),
        };
        match random.below(12) {
            0 | 1 => KeyOperation::Range(KeyRange::of(keys())),
            2..=4 => KeyOperation::Delete(keys()),
            5 => {
                let name = ResourceName::from_log(&format!("{}{CHANNEL_SUFFIX}", random.name()));
                let value = ValueTag::EXEMPT.on(KeyValue::from_log(ValueForm::Message, b"0"));
                KeyOperation::Put(Put { name, value, life: KeyLife::For(random.ttl()) })
            }
            6 | 7 => {
                let session = random.etcd_session();
                let name = if random.one_in(2) { self.known_name() } else { self.queue_key(session) };
                KeyOperation::Put(Put { name, value: plain("v"), life: KeyLife::Session(session) })
            }
            _ => KeyOperation::Put(self.put_without_session(self.known_name())),
        }
    }

    /// A name of any protocol that has been in use.
    fn known_name(&self) -> ResourceName {
        let known = self.random.any(&self.observer.names).filter(|_| self.random.one_in(3));
        known.cloned().unwrap_or_else(|| self.random.name())
    }

    /// The key with which an etcd client queues for a lock.
    pub(super) fn queue_key(&self, session: SessionId) -> ResourceName {
        ResourceName::from_log(&format!("{}/{:x}", self.random.one_of(["a/1", "b", "/e/1"]), session.get()))
    }

    pub(super) fn put_without_session(&self, name: ResourceName) -> Put {
        let (ttl, lasting) = (KeyLife::For(self.random.ttl()), ValueTag::WITHOUT_TTL);
        let (value, life) = self.random.one_of([
            (plain("v"), ttl),
            (plain("w"), ttl),
            (plain("v"), KeyLife::Kept),
            (plain("v"), KeyLife::Endless),
            (lasting.on(plain("v")), KeyLife::Longest),
            (lasting.with(ValueTag::COUNTER).on(plain("3")), KeyLife::Endless),
            (lasting.with(ValueTag::COUNTER).with(ValueTag::ONLY_GROWS).on(plain("7")), KeyLife::Endless),
            (KeyValue::from_log(ValueForm::Hash, b"h"), ttl),
            (KeyValue::from_log(ValueForm::List, b"l"), ttl),
        ]);
        Put { name, value, life }
    }

    pub(super) fn begin_etcd_session(&self, _: usize) -> Option<Command> {
        self.ask(KeyRequest::BeginSession { id: self.random.etcd_session(), ttl: self.random.ttl() })
    }

    pub(super) fn keep_etcd_session(&self, _: usize) -> Option<Command> {
        self.ask(KeyRequest::KeepAlive(self.random.etcd_session()))
    }

    pub(super) fn end_etcd_session(&self, _: usize) -> Option<Command> {
        self.ask(KeyRequest::EndSession(self.random.etcd_session()))
    }

    pub(super) fn read_etcd_sessions(&self, _: usize) -> Option<Command> {
        self.ask(
            self.random
                .one_of([KeyRequest::ListSessions, KeyRequest::ReadSession(self.random.etcd_session())]),
        )
    }

    pub(super) fn time_of_day(&self, _: usize) -> Option<Command> {
        self.ask(KeyRequest::TimeOfDay { wall_us: self.random.below(1 << 40) })
    }

    fn ask(&self, request: KeyRequest) -> Option<Command> {
        Some(Command::Keys(AskKeys { caller: self.random.sometimes(6, || self.random.caller()), request }))
    }

    pub(super) fn begin_tree_session(&self, _: usize) -> Option<Command> {
        let action = TreeAction::Begin { password: secret(1), timeout: self.random.ttl() };
        self.ask(KeyRequest::Tree(TreeRequest { session: self.random.new_session(), action }))
    }

    pub(super) fn resume_tree_session(&self, at: usize) -> Option<Command> {
        self.ask_tree(at, |_| TreeAction::Resume { password: secret(1), timeout: self.random.ttl() })
    }

    pub(super) fn keep_tree_session(&self, at: usize) -> Option<Command> {
        self.ask_tree(at, TreeAction::KeepAlive)
    }

    pub(super) fn close_tree_session(&self, at: usize) -> Option<Command> {
        self.ask_tree(at, TreeAction::Close)
    }

    pub(super) fn call_tree(&self, at: usize) -> Option<Command> {
        let random = &self.random;
        let call = || match random.below(6) {
            0 => TreeCall::Read(
                self.known_znode(),
                random.one_of([ReadOf::Stat, ReadOf::Data, ReadOf::Children, ReadOf::Acl]),
            ),
            _ => TreeCall::Write(random.several(random.one_of([1, 1, 3]), || self.znode_write())),
        };
        let identities = Vec::from_iter(random.sometimes(4, || IDENTITY.to_owned()));
        let calls =
            TreeCalls { owner: random.owner(), wall_ms: 7, identities, calls: random.several(3, call) };
        self.ask_tree(at, |connection| TreeAction::Run(connection, calls))
    }

    fn znode_write(&self) -> (ResourceName, ZnodeWrite) {
        let random = &self.random;
        let create = |mode| ZnodeWrite::Create(None, mode, self.acl());
        match random.below(10) {
            0..=2 => {
                let (parent, marker) = random.one_of(RECIPES);
                (
                    ResourceName::from_log(&format!("{parent}/{RECIPE_PREFIX}{marker}")),
                    create(ZnodeMode::EphemeralSequential),
                )
            }
            3..=5 => {
                let mode = random.one_of([
                    ZnodeMode::Persistent,
                    ZnodeMode::Container,
                    random.one_of(ZnodeMode::ALL),
                ]);
                (ResourceName::from_log(random.one_of(ZNODES)), create(mode))
            }
            6 => (
                self.known_znode(),
                random.one_of([ZnodeWrite::SetData(Some(plain("v")), None), ZnodeWrite::Check(Some(0))]),
            ),
            _ => (self.known_znode(), ZnodeWrite::Delete(None)),
        }
    }

    /// A znode's name never begins with `/`.
    fn known_znode(&self) -> ResourceName {
        self.random
            .any(self.observer.names.iter().filter(|name| !name.as_str().starts_with('/')))
            .unwrap()
            .clone()
    }

    pub(super) fn acl(&self) -> ZnodeAcl {
        let restricted = || ZnodeAcl::new(vec![AclEntry { permissions: 31, identity: IDENTITY.to_owned() }]);
        self.random.sometimes(20, restricted).unwrap_or(ZnodeAcl::OPEN)
    }

    fn ask_tree(&self, at: usize, action: impl FnOnce(ConnectionNumber) -> TreeAction) -> Option<Command> {
        let (session, connection) = *self.random.any(self.clusters[at].tree_sessions.iter().rev().take(3))?;
        self.ask(KeyRequest::Tree(TreeRequest { session, action: action(connection) }))
    }
}

pub(super) fn plain(text: &str) -> KeyValue {
    KeyValue::from_log(ValueForm::Plain, text.as_bytes())
}
