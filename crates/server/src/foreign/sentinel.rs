//! Tells the Redis protocol who the master and the members are, for its answers as a sentinel.

use crate::routing::KeyRoute;
use crate::service::{NamedMaster, Service};
use kunci_compat::redis::{RedisMaster, RedisServer, SentinelView};
use kunci_process::sleep;
use kunci_replica::{Lead, NoLead};
use kunci_types::NodeId;
use std::time::Duration;

/// How often the master is checked while clients listen for a switch.
const LISTENED_CHECK_EVERY: Duration = Duration::from_millis(250);
/// The pause after a check that has found no master.
const AGAIN_AFTER: Duration = Duration::from_millis(20);
/// How often a failed check is repeated without a new reason. That covers the time for which a question waits.
const TRIES_MAX: usize = 75;

/// Keeps the view of `redis` current, until the node stops.
pub(super) async fn report_leaders(route: KeyRoute, redis: RedisServer) {
    let reporting = async {
        let service = route.entered().await;
        redis.set_node_id(service.cluster_ids().node_id);
        tokio::select! {
            biased;
            () = show_changes(&route, service, &redis) => {}
            () = confirm_master(&route, service, &redis) => {}
        }
    };
    route.stopping().run_until_cancelled(reporting).await;
}

/// Shows each change of the leader, the members and the master that this node hears of.
async fn show_changes(route: &KeyRoute, service: &Service, redis: &RedisServer) {
    let (mut leads, mut addresses) = (service.lead_changes(), service.client_addresses());
    let (mut masters, mut is_cut_off) = (service.redis_masters().offer(), false);
    loop {
        let lead = leads.borrow_and_update().clone();
        let named = masters.borrow_and_update().map(NamedMaster::node_id);
        is_cut_off = match lead {
            Lead::Here | Lead::At { .. } => false,
            Lead::Nobody { why: NoLead::Electing | NoLead::HandingOver, .. } => is_cut_off,
            Lead::Nobody { .. } => true,
        };
        let view = view_of(service, &lead, named);
        redis.set_view(if is_cut_off {
            SentinelView { master: RedisMaster::NoQuorum, ..view }
        } else {
            view
        });
        tokio::select! {
            biased;
            changed = leads.changed() => if changed.is_err() { return },
            Ok(()) = addresses.changed() => {}
            Ok(()) = masters.changed() => {}
            () = route.leaderless(), if !is_cut_off => is_cut_off = true,
        }
    }
}

fn view_of(service: &Service, lead: &Lead, named: Option<NodeId>) -> SentinelView {
    let (ids, members) = (service.cluster_ids(), service.status_of_node().members);
    let master = match lead {
        _ if service.keeps_redis_master() => named,
        Lead::Nobody { .. } => None,
        Lead::Here => Some(ids.node_id),
        Lead::At { node_id, .. } => Some(*node_id),
    };
    let master = members.iter().find(|member| Some(member.id) == master);
    let master =
        master.map_or(RedisMaster::Electing, |member| RedisMaster::At(member.id, member.address.clone()));
    let others = members.into_iter().filter(|member| member.id != ids.node_id);
    SentinelView {
        master,
        others: others.map(|member| (member.id, member.address)).collect(),
        term: ids.term.get(),
    }
}

/// Has the leader check the master when a client asks for it, while clients listen, and when this node starts or begins to lead.
/// Otherwise the sentinels cause no traffic.
async fn confirm_master(route: &KeyRoute, service: &Service, redis: &RedisServer) {
    let (mut leads, mut questions, masters) =
        (service.lead_changes(), redis.questions(), service.redis_masters().offer());
    let (mut tries_left, mut seen, mut confirmed) = (0, 0, 0);
    redis.note_confirmed(confirmed);
    loop {
        let (lead, asked) = (leads.borrow_and_update().clone(), *questions.borrow_and_update());
        if std::mem::replace(&mut seen, asked) < asked {
            tries_left = TRIES_MAX;
        }
        let is_wanted =
            asked > confirmed || redis.has_listeners() || lead == Lead::Here || masters.borrow().is_none();
        if is_wanted && !matches!(lead, Lead::Nobody { .. }) {
            let is_confirmed = !service.keeps_redis_master()
                || tokio::select! {
                    biased;
                    Ok(()) = leads.changed() => continue,
                    is_confirmed = route.confirm_master(service, &lead) => is_confirmed,
                };
            if is_confirmed && *leads.borrow() == lead {
                redis.update_view(view_of(service, &lead, masters.borrow().map(NamedMaster::node_id)));
                (tries_left, confirmed) = (0, asked);
                redis.note_confirmed(confirmed);
            }
        }
        let pause = if tries_left > 0 { AGAIN_AFTER } else { LISTENED_CHECK_EVERY };
        tokio::select! {
            biased;
            changed = leads.changed() => if changed.is_err() { return },
            Ok(()) = questions.changed() => {}
            () = sleep(pause), if tries_left > 0 || redis.has_listeners() => tries_left = tries_left.saturating_sub(1),
        }
    }
}
