//! The work of the ZooKeeper clients: Curator's lock recipe, and changes of znodes that all of them watch. A native client
//! contends for the lock's name.

mod session;
mod wire;

pub(super) use wire::znode_item;

use super::import_record::SwitchedImport;
use super::znode_record::{ZnodeHold, ZnodeShown, ZnodeWatch};
use super::{BEAT_US, KeyClient};
use crate::report::KeyUse;
use crate::workload::{access, holders};
use session::ZnodeSession;
use std::time::Duration;
use wire::{CONTAINER, EPHEMERAL, EPHEMERAL_SEQUENTIAL, NO_NODE, PERSISTENT, READ_ONLY, ZnodeCall};

/// A semaphore, whose name the contenders of its inner lock hold too.
const SEMAPHORE: &str = "/mutex";
/// The container of the lock's contenders.
pub(super) const LOCK: &str = "/mutex/locks";
/// A container whose data and children change.
const GROUP: &str = "/group";
/// A persistent znode that comes and goes.
const FLAG: &str = "/group/flag";

/// Works in one session after another until the load finishes.
pub(super) async fn work(mut client: KeyClient) {
    while !client.is_finished() {
        client.pause(1, 50).await;
        // A session belongs to one cell, so some of its calls ask for znodes that are elsewhere.
        let first_path = if client.percent(50) { GROUP } else { SEMAPHORE };
        client.turn_to(&first_path[1..]);
        work_in(&mut ZnodeSession::new(&mut client)).await;
    }
}

async fn work_in(session: &mut ZnodeSession<'_>) -> Option<()> {
    for _ in 0..session.client.random.between(5, 40) {
        // In a lull the sessions expire, and then the empty containers end.
        session.client.link.sim().rest().await;
        session.idle((session.now_us() + 1).next_multiple_of(BEAT_US), |_| false).await?;
        if let Some(import) = session.client.link.switched_import().filter(|_| session.client.percent(25)) {
            use_import(session, &import).await?;
        }
        match session.client.random.below(100) {
            0..28 => lock(session).await?,
            28..34 => session.idle(session.now_us() + 4_000_000, |_| false).await?,
            // The client stalls, and may lose its session.
            34..38 => session.client.pause(4_000, 8_000).await,
            // With an access token, the caller may pass every ACL. That znode's namespace doesn't move between cells.
            38..41
                if access::token(session.client.link.sim()).is_none() && !session.client.link.has_cells() =>
            {
                break_acl(session).await?;
            }
            _ => watch_and_change(session).await?,
        }
    }
    session.ask(vec![ZnodeCall::Close]).await.map(drop)
}

fn read(kind: ZnodeWatch, path: &str, watches: bool) -> ZnodeCall {
    ZnodeCall::Read { kind, path: path.to_owned(), watches }
}

/// A new path for an ephemeral znode, as go-zookeeper makes it. It names its session for the checks, since events don't show that.
fn unique_child(session: &mut ZnodeSession<'_>, parent: &str) -> String {
    format!("{parent}/_c_{:016x}{:016x}-lock-", session.id, session.client.random.bits())
}

/// Lists the znodes of an import, or joins the contenders of its lock and leaves again.
async fn use_import(session: &mut ZnodeSession<'_>, import: &SwitchedImport) -> Option<()> {
    session.client.link.asks_of(import);
    if session.client.percent(50) {
        return session.ask(vec![read(ZnodeWatch::Children, &import.top(), false)]).await.map(drop);
    }
    let prefix = unique_child(session, &format!("/{}", import.lock()));
    let answer = session.ask(vec![ZnodeCall::Create(prefix.clone(), EPHEMERAL_SEQUENTIAL)]).await?.pop();
    let own = answer.map(|answer| answer.created).unwrap_or_default();
    let Some(number) = own.strip_prefix(&prefix).and_then(|digits| digits.parse().ok()) else {
        return Some(());
    };
    session.client.link.counted_in(import, number);
    session.settle(ZnodeCall::Delete(own)).await.map(drop)
}

/// Tries to create a child that its parent's ACL forbids.
async fn break_acl(session: &mut ZnodeSession<'_>) -> Option<()> {
    let child = unique_child(session, READ_ONLY);
    session.client.link.record().znodes.refused_creates.extend([child.clone()]);
    let (parent, end) =
        (ZnodeCall::Create(READ_ONLY.to_owned(), PERSISTENT), ZnodeCall::Delete(READ_ONLY.to_owned()));
    session.ask(vec![parent, ZnodeCall::Create(child, EPHEMERAL), end]).await.map(drop)
}

async fn watch_and_change(session: &mut ZnodeSession<'_>) -> Option<()> {
    let count = session.client.random.between(1, 4);
    let calls: Vec<_> = (0..count).map(|_| drawn_call(session)).collect();
    for (call, answer) in calls.iter().zip(session.ask(calls.clone()).await?) {
        match (call, answer.error) {
            (ZnodeCall::Multi(_), 0) => session.client.link.count(KeyUse::ZnodeMulti),
            (ZnodeCall::Multi(_) | ZnodeCall::Create(..), NO_NODE) => {
                session.ask(vec![ZnodeCall::Create(GROUP.to_owned(), CONTAINER)]).await?;
            }
            _ => {}
        }
    }
    Some(())
}

fn drawn_call(session: &mut ZnodeSession<'_>) -> ZnodeCall {
    let client = &mut *session.client;
    let path = if client.percent(50) { GROUP } else { FLAG };
    match client.random.below(10) {
        0 => ZnodeCall::Create(FLAG.to_owned(), PERSISTENT),
        1 => ZnodeCall::Delete(path.to_owned()),
        2 => ZnodeCall::SetData(path.to_owned()),
        3 | 4 => {
            let member = ZnodeCall::Create(unique_child(session, GROUP), EPHEMERAL);
            ZnodeCall::Multi(vec![member, ZnodeCall::SetData(path.to_owned())])
        }
        _ => read(ZnodeWatch::ALL[client.random.index(3)], path, true),
    }
}

async fn lock(session: &mut ZnodeSession<'_>) -> Option<()> {
    let (link, prefix) = (session.client.link.clone(), unique_child(session, LOCK));
    let own = match session.ask(vec![ZnodeCall::Create(prefix.clone(), EPHEMERAL_SEQUENTIAL)]).await?.pop() {
        Some(answer) if answer.error == NO_NODE => {
            let containers = [SEMAPHORE, LOCK].map(|path| ZnodeCall::Create(path.to_owned(), CONTAINER));
            return session.ask(containers.into()).await.map(drop);
        }
        Some(answer) => (answer.error == 0).then_some(answer.created),
        None => {
            link.count(KeyUse::ZnodeSearched);
            contenders(session).await?.into_iter().find(|path| path.starts_with(&prefix))
        }
    };
    let Some(own) = own else { return Some(()) };
    let has_turn = wait_for_turn(session, &own).await?;
    let token = session.settle(read(ZnodeWatch::Exists, &own, false)).await?.czxid;
    if has_turn && token > 0 {
        link.count(KeyUse::ZnodeLock);
        link.tell(|| format!("holds {own} with token {token}"));
        session.hold = Some(link.record().znodes.holds.len());
        link.record().znodes.holds.push(ZnodeHold { by: own.clone(), token, sure_us: link.now_us()..0 });
        if session.client.percent(15) {
            session.doubt();
        }
        let longest_us = if session.client.percent(20) { 5_000_000 } else { 400_000 };
        let until_us = link.now_us() + session.client.random.below(longest_us);
        session.idle(until_us, |_| false).await?;
        session.hold = None;
    }
    session.settle(ZnodeCall::Delete(own)).await.map(drop)
}

/// Watches the contender before `own` until there is none. Returns false if the client gives up.
async fn wait_for_turn(session: &mut ZnodeSession<'_>, own: &str) -> Option<bool> {
    let until_us = session.now_us() + session.client.random.between(100_000, 4_000_000);
    while session.now_us() < until_us {
        let queue = contenders(session).await?;
        let Some(before) = queue.iter().position(|path| path == own)?.checked_sub(1) else {
            return Some(true);
        };
        if queue[before].contains("/kunci-") {
            session.client.link.count(KeyUse::ZnodeMetLease);
        }
        let watch = (ZnodeWatch::Data, queue[before].clone());
        session.settle(read(watch.0, &watch.1, true)).await?;
        session.idle(until_us, |session| !session.watches.contains(&watch)).await?;
    }
    Some(false)
}

/// The lock's children, in the order of their sequence numbers.
async fn contenders(session: &mut ZnodeSession<'_>) -> Option<Vec<String>> {
    let mut queue = match session.settle(read(ZnodeWatch::Children, LOCK, false)).await?.shown? {
        ZnodeShown::Children(children) => Vec::from_iter(children),
        _ => Vec::new(),
    };
    queue.sort_by(|one, other| one.rsplit('-').next().cmp(&other.rsplit('-').next()));
    Some(queue)
}

/// Takes the lock's name, or the semaphore's, with the product's own client, until the load finishes.
pub(super) async fn rival(mut client: KeyClient) {
    let (link, time) = (client.link.clone(), Duration::from_secs(2));
    let builder = || holders::builder(link.sim(), &link.name);
    let Some((native, _)) = holders::connect(&link.shared, builder).await else { return };
    while !client.is_finished() {
        link.sim().rest().await;
        client.pause(500, 4_000).await;
        // The two names may lie in different cells, whose tokens can't be compared.
        let is_one_name = link.has_cells() || super::rivals::take_part(link.sim().plan());
        let path = if client.percent(50) || is_one_name { LOCK } else { SEMAPHORE };
        let asked = native.lock(&path[1..]).ttl(time);
        let Some(Ok(lock)) = holders::acquire(asked, time, &mut client.random).await else { continue };
        link.count(KeyUse::LeaseBesideZnodes);
        let (held_us, left_us) = (link.now_us(), lock.remaining().as_micros() as u64);
        client.pause(0, 600).await;
        let sure_us = held_us..link.now_us().min(held_us + left_us);
        link.record().znodes.holds.push(ZnodeHold {
            by: link.name.clone(),
            token: lock.token().get(),
            sure_us,
        });
    }
    native.close().await;
}
