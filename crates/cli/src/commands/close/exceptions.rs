//! Finds the Redis, etcd and ZooKeeper clients that may get a lock in spite of a closure, because they decide that by themselves.

use crate::exit::{Exit, Failure};
use crate::output::{Output, quoted};
use crate::text::kinds;
use kunci_api::wire::ListedBody;
use kunci_client::Error;
use kunci_client::unstable::PageRequest;
use kunci_client::unstable::wire::Calls;
use kunci_types::ResourceScope;

const PAGE_NAMES: u64 = 1_000;
/// The search ends after so many pages.
const PAGES_MAX: u64 = 100;

/// What a search of the closed names has found.
#[derive(Default)]
struct ClosureExceptions {
    /// The owner of an etcd key that waits. The closure stops it, unless its recipe is unknown.
    etcd_waiter: Option<String>,
    /// The owner of a znode that waits.
    znode_waiter: Option<String>,
    /// Whether a znode has its turn. Otherwise the waiters wait for kunci, which keeps them waiting.
    has_turn: bool,
    /// The name and the kind of a Redis key that may hold a semaphore's permits.
    permits: Option<(String, String)>,
}

/// Fails if clients may still get a closed lock. If the names can't be searched, for example without the right `read`, it warns.
pub(super) async fn check(calls: &Calls, scope: &ResourceScope, output: &Output) -> Result<(), Failure> {
    let mut found = ClosureExceptions::default();
    let unsearched = match found.search(calls, scope).await {
        Ok(true) => None,
        Ok(false) => Some(format!("it searches only the first {} names", PAGES_MAX * PAGE_NAMES)),
        Err(error) => Some(error.to_string()),
    };
    if let Some(why) = unsearched {
        output.message(&format!(
            "the command couldn't check for Redis, etcd and ZooKeeper clients that a closure doesn't stop: {why}"
        ));
    }
    if let Some(owner) = found.etcd_waiter {
        output.message(&format!(
            "etcd clients that already wait, such as {}, get no turn until the lock is open: stop any that use a lock recipe \
             of their own, which kunci can't hold back",
            quoted(&owner)
        ));
    }
    let waiter = found.znode_waiter.filter(|_| found.has_turn).map(|owner| {
        format!(
            "ZooKeeper clients that already wait, such as {}, may still get their lock: let them finish, or stop them",
            quoted(&owner)
        )
    });
    let permits = found.permits.map(|(name, kind)| {
        format!(
            "Redis clients can still change the {kind} {} and others like it: if it holds a semaphore's permits, stop its clients",
            quoted(&name)
        )
    });
    let exceptions: Vec<_> = waiter.into_iter().chain(permits).collect();
    if exceptions.is_empty() {
        return Ok(());
    }
    let text = format!("the closure is in force, but {}", exceptions.join("; and "));
    Err(Failure::new(Exit::PartlyClosed, text).without_body())
}

impl ClosureExceptions {
    /// Returns whether it has seen all names.
    async fn search(&mut self, calls: &Calls, scope: &ResourceScope) -> Result<bool, Error> {
        if let ResourceScope::Resource(name) = scope {
            self.note(&calls.whole_status(name).await?.status);
            let waiters = calls.queue(name).await?.waiters;
            for waiter in waiters.iter().filter(|waiter| waiter.key.is_some()) {
                self.note_waiter(&waiter.owner);
            }
            return Ok(true);
        }
        let prefix = Some(scope.as_str().to_owned()).filter(|prefix| !prefix.is_empty());
        let mut request = PageRequest { prefix, after: None, limit: Some(PAGE_NAMES) };
        for _ in 0..PAGES_MAX {
            let page = calls.list(&request).await?;
            page.locks.iter().for_each(|row| self.note(row));
            if page.next.is_none() {
                return Ok(true);
            }
            request.after = page.next;
        }
        Ok(false)
    }

    fn note(&mut self, row: &ListedBody) {
        let Some(owner) = row.holder.as_ref().filter(|_| row.key.is_some()) else { return };
        match kinds::data(row) {
            Some(kind @ ("number" | "list")) => {
                self.permits.get_or_insert_with(|| (row.resource.clone(), kind.to_owned()));
            }
            Some(_) => {}
            None if row.held => self.has_turn |= may_be_znode(owner),
            None => self.note_waiter(owner),
        }
    }

    fn note_waiter(&mut self, owner: &str) {
        let first = if may_be_znode(owner) { &mut self.znode_waiter } else { &mut self.etcd_waiter };
        first.get_or_insert_with(|| owner.to_owned());
    }
}

/// Whether a key may be a znode. Its owner begins with the name of its protocol, unless the key was imported.
fn may_be_znode(owner: &str) -> bool {
    !(owner.starts_with("etcd") || owner.starts_with("redis"))
}
