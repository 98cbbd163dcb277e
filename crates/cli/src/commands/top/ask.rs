//! Polls the nodes at regular intervals, and follows their events.

use super::clean::clean;
use super::model::TopUpdate;
use super::responses::{self, Cluster, Detail, LOCKS_MAX, Lock};
use crate::cluster::scrape::Scrape;
use crate::cluster::target::Target;
use crate::exit::Failure;
use crate::text::names;
use kunci_api::wire::{ClusterBody, Code};
use kunci_client::Error;
use kunci_client::unstable::PageRequest;
use kunci_client::unstable::wire::{Calls, Watched, problem};
use kunci_process::{Moment, boot_now};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

/// How long a node may take to answer before it counts as unreachable.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The pause between two attempts to open a stream of events.
const PAUSE: Duration = Duration::from_millis(500);
/// How many nodes are tried for an answer about locks.
const WAYS_MAX: usize = 3;
/// About how many past events a new stream begins with.
const EVENTS_BEFORE: u64 = 50;
/// How many of the longest queues are shown.
const HOT_MAX: usize = 50;
/// How many of the leases that end next are shown.
const EXPIRING_MAX: usize = 100;
/// How many past events of a lock are shown.
const HISTORY_MAX: usize = 100;

/// What to ask about locks, and which nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LockQuery {
    /// Only locks whose names begin with this prefix are listed.
    pub(super) prefix: String,
    /// The lock whose details are open.
    pub(super) opened: Option<String>,
    /// The nodes to ask, best first.
    pub(super) ways: Vec<String>,
    /// The nodes among them that don't answer now.
    pub(super) dead: Vec<String>,
    /// The cluster's revision; 0 while it is unknown.
    pub(super) revision: u64,
}

/// Kept connections: a client for each node, or for several that are tried in turn.
#[derive(Debug)]
pub(super) struct Clients {
    /// The cluster that the user named: all nodes are reached in the same way.
    target: Target,
    kept: BTreeMap<String, Calls>,
}

impl Clients {
    /// Begins without a connection.
    pub(super) fn like(target: &Target) -> Self {
        Self { target: target.clone(), kept: BTreeMap::new() }
    }

    /// The client for some nodes, or an error if an address is invalid.
    fn of(&mut self, endpoints: &str) -> Result<Calls, String> {
        if let Some(calls) = self.kept.get(endpoints) {
            return Ok(calls.clone());
        }
        let calls = self.target.at(endpoints).and_then(|target| target.calls(Duration::ZERO));
        let calls = calls.map_err(|failure| failure.text)?;
        self.kept.insert(endpoints.to_owned(), calls.clone());
        Ok(calls)
    }

    /// The client for reads that any node answers. It is kept as long as the nodes to ask don't change.
    fn any(&mut self, wanted: &LockQuery) -> Result<Calls, String> {
        // The reads run side by side, so one of them would go to a node that hangs.
        let has_living = wanted.ways.iter().any(|way| !wanted.dead.contains(way));
        let ways = wanted.ways.iter().filter(|way| !has_living || !wanted.dead.contains(way));
        let best = ways.take(WAYS_MAX).map(String::as_str).collect::<Vec<_>>().join(",");
        self.kept.retain(|endpoints, _| *endpoints == best);
        self.of(&best)
    }
}

/// An update for the screen, and when its request was sent.
pub(super) type Learned = (Moment, TopUpdate);

/// Asks one node about itself until the receiver is gone.
pub(super) async fn about_node(
    mut clients: Clients,
    url: String,
    every: Duration,
    learned: mpsc::Sender<Learned>,
) {
    let mut ticks = interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if learned.send(node_once(&mut clients, &url).await).await.is_err() {
            return;
        }
    }
}

/// Asks one node about itself.
pub(super) async fn node_once(clients: &mut Clients, url: &str) -> Learned {
    let asked_at = boot_now();
    let response = match clients.of(url) {
        Ok(client) => node(&client).await,
        Err(why) => Err(why),
    };
    (asked_at, TopUpdate::Node { url: url.to_owned(), response })
}

async fn node(calls: &Calls) -> Result<(Cluster, Scrape), String> {
    let cluster: ClusterBody = in_time(calls.get("/cluster", &[])).await?;
    let metrics = in_time(calls.metrics()).await?;
    Ok((cluster.into(), Scrape::read(&metrics)))
}

/// Asks about locks until the receiver is gone; at once when `wanted` changes.
pub(super) async fn about_locks(
    mut clients: Clients,
    mut wanted: watch::Receiver<LockQuery>,
    every: Duration,
    learned: mpsc::Sender<Learned>,
) {
    loop {
        let now = wanted.borrow_and_update().clone();
        if !now.ways.is_empty() {
            for news in locks_once(&mut clients, &now).await {
                if learned.send(news).await.is_err() {
                    return;
                }
            }
        }
        let changed = async {
            // A change of only the nodes to ask is no reason to ask again.
            while wanted.changed().await.is_ok() {
                let next = wanted.borrow_and_update();
                if next.prefix != now.prefix || next.opened != now.opened || now.ways.is_empty() {
                    return;
                }
            }
            std::future::pending::<()>().await;
        };
        let _ = timeout(every, changed).await;
    }
}

/// Asks once for all the data about locks in `wanted`.
pub(super) async fn locks_once(clients: &mut Clients, wanted: &LockQuery) -> Vec<Learned> {
    let asked_at = boot_now();
    let calls = match clients.any(wanted) {
        Ok(calls) => calls,
        Err(why) => return vec![(asked_at, TopUpdate::Hot(Err(why)))],
    };
    let prefix = Some(wanted.prefix.clone()).filter(|prefix| !prefix.is_empty());
    let page = PageRequest { prefix, after: None, limit: u64::try_from(LOCKS_MAX).ok() };
    let detail = async {
        match &wanted.opened {
            Some(resource) => Some((resource.clone(), detail(&calls, resource).await.map(Box::new))),
            None => None,
        }
    };
    let (page, hot, next, closures, detail) = tokio::join!(
        in_time(calls.list(&page)),
        in_time(calls.hot(HOT_MAX)),
        in_time(calls.expiring(EXPIRING_MAX)),
        in_time(calls.closures()),
        detail
    );
    let page = page
        .map(|body| (body.next.is_some(), responses::locks(body)))
        .map(|(has_more, locks)| (locks, has_more));
    let hot =
        hot.map(|body| responses::locks(body).into_iter().filter(|lock: &Lock| lock.waiting > 0).collect());
    let mut news = vec![
        (asked_at, TopUpdate::Locks { prefix: wanted.prefix.clone(), response: page }),
        (asked_at, TopUpdate::Hot(hot)),
        (asked_at, TopUpdate::Expiring(next.map(responses::locks))),
        (asked_at, TopUpdate::Closures(closures.map(|body| body.closures))),
    ];
    news.extend(detail.map(|(resource, response)| (asked_at, TopUpdate::Detail { resource, response })));
    news
}

async fn detail(calls: &Calls, resource: &str) -> Result<Detail, String> {
    let resource = &names::listed(resource).map_err(|failure| failure.text)?;
    let (lock, queue, history) = tokio::try_join!(
        in_time(calls.whole_status(resource)),
        in_time(calls.queue(resource)),
        in_time(calls.history(resource)),
    )?;
    let events = responses::history(history, HISTORY_MAX);
    Ok(Detail {
        lock: lock.status.into(),
        holders: responses::holders(&lock.holders),
        waiters: responses::waiters(queue),
        events,
    })
}

/// Follows events until the receiver is gone. A change of the prefix begins a new stream.
pub(super) async fn about_events(
    mut clients: Clients,
    mut wanted: watch::Receiver<LockQuery>,
    learned: mpsc::Sender<Learned>,
) {
    let mut turn = 0;
    // A new stream begins with some past events.
    let (mut last_seen, mut looks_back) = (None, true);
    loop {
        let now = wanted.borrow_and_update().clone();
        let way = now.ways.get(turn % now.ways.len().max(1)).cloned();
        // The first event to ask for is known only after a node has reported its revision.
        let Some(way) = way.filter(|_| now.revision > 0) else {
            if wanted.changed().await.is_err() {
                return;
            }
            continue;
        };
        let is_over = async {
            while wanted.changed().await.is_ok() {
                let next = wanted.borrow_and_update();
                if next.prefix != now.prefix || next.dead.contains(&way) {
                    return next.prefix != now.prefix;
                }
            }
            std::future::pending().await
        };
        if looks_back {
            (last_seen, looks_back) = (Some(now.revision.saturating_sub(EVENTS_BEFORE).to_string()), false);
        }
        let why = tokio::select! {
            why = follow(clients.of(&way), &now.prefix, &mut last_seen, &learned) => why,
            is_another = is_over => {
                looks_back |= is_another;
                turn += usize::from(!is_another);
                continue;
            }
        };
        let Some(why) = why else { return };
        turn += 1;
        if learned.send((boot_now(), TopUpdate::Stream(Err(why)))).await.is_err() {
            return;
        }
        sleep(PAUSE).await;
    }
}

/// Follows one node's events, and returns how that ended; `None` when the receiver is gone.
async fn follow(
    calls: Result<Calls, String>,
    prefix: &str,
    last_seen: &mut Option<String>,
    learned: &mpsc::Sender<Learned>,
) -> Option<String> {
    let calls = match calls {
        Ok(calls) => calls,
        Err(why) => return Some(why),
    };
    let mut watch = calls.watch_from(Some(prefix.to_owned()), last_seen.clone());
    loop {
        let news = match watch.next().await {
            Ok(Watched::Event(event)) => TopUpdate::Event((*event).into()),
            Ok(Watched::Connected) => TopUpdate::Stream(Ok(())),
            Ok(Watched::OtherCluster) => TopUpdate::OtherHistory,
            Ok(Watched::Interrupted(why)) => return Some(clean(&why)),
            Ok(_) => continue,
            // One revision is no position in the events of several cells, so these begin with the next event.
            Err(error) if error.code() == Some(Code::OtherCluster) && last_seen.take().is_some() => {
                watch = calls.watch_from(Some(prefix.to_owned()), None);
                continue;
            }
            Err(error) => {
                // The node doesn't have these events any more, or never had them. The stream begins with the next
                // event.
                if problem(&error)
                    .is_some_and(|problem| matches!(problem.code, Code::Compacted | Code::OtherHistory))
                {
                    *last_seen = None;
                }
                return Some(words(error));
            }
        };
        *last_seen = watch.cursor().map(str::to_owned);
        learned.send((boot_now(), news)).await.ok()?;
    }
}

async fn in_time<T>(reading: impl Future<Output = Result<T, Error>>) -> Result<T, String> {
    match kunci_process::timeout_after_lookup(ANSWER_WITHIN, reading).await {
        Ok(read) => read.map_err(words),
        Err(_) => Err(format!("no answer within {ANSWER_WITHIN:?}")),
    }
}

fn words(error: Error) -> String {
    clean(&Failure::from(error).text)
}
