//! Runs a node from start to stop: it listens, forms or joins a cluster, serves, hands over leadership, and exits.

mod beginning;
mod check;
mod inputs;
mod leader_notice;
mod listening;
mod log;
mod missed;
mod reload;
mod secrets;
mod servers;
mod signals;
mod systemd;

use crate::audit::Audit;
use crate::certificates::Certificates;
use crate::config::{Layers, Settings};
use crate::signals::Signals;
use beginning::Beginning;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kunci_replica::data_directory::IF_NO_NODE_STARTS;
use kunci_replica::{Observer, Replica};
use kunci_types::ReplicationMode;
use reload::Reload;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use servers::RunningServers;
use signals::NodeSignals;
use std::sync::Arc;
use tracing::error;

pub use check::{check_start, check_start_after_restore};
pub use inputs::{Founding, NodeInputs, StopSignals};
pub use reload::ReadSettings;
pub use secrets::{leave_no_core, make_files_private};

/// The exit code of a process that has failed: `EX_SOFTWARE` of sysexits.
pub const EXIT_FATAL: i32 = 70;
/// How a node ended. The reason was logged before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeEnd {
    /// It was asked to stop.
    Stopped,
    /// A second signal came during the stop, so it ended at once. The value is that signal's number.
    AtOnce(i32),
    /// It never started.
    NotStarted,
    /// It couldn't go on.
    Failed,
}

/// A callback that gets the node's replica as soon as there is one.
pub type OnEntered = Box<dyn FnOnce(&Replica) + Send>;

/// Runs a node until it is stopped. `given` is what `settings` were made from, and `read` reads that again for a reload.
/// The log begins with the `warnings`.
pub fn run(
    settings: &Settings,
    given: Layers,
    read: ReadSettings,
    warnings: Vec<String>,
) -> BoxFuture<'_, NodeEnd> {
    Box::pin(async move {
        let node = settings.address(settings.listen);
        let logs =
            match log::begin(settings.log_format, &settings.log_levels, settings.otlp.as_deref(), &node) {
                Ok(logs) => logs,
                Err(why) => {
                    // Starts the log without the collector, so that the error can be reported.
                    let _ = log::begin(settings.log_format, &settings.log_levels, None, &node);
                    error!("{why}");
                    log::last_lines();
                    return NodeEnd::NotStarted;
                }
            };
        end_on_panic();
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        let levels = logs.levels.clone();
        let ended = started(settings, |certificates, audit| Reload {
            began: given,
            read,
            levels,
            certificates,
            audit,
            was_refused: false.into(),
        })
        .await;
        logs.end().await;
        ended
    })
}

async fn started(settings: &Settings, reload: impl FnOnce(Certificates, Option<Audit>) -> Reload) -> NodeEnd {
    raise_open_files_max();
    leave_no_core();
    let signals = match Signals::catch() {
        Ok(signals) => signals,
        Err(error) => {
            error!("catch signals: {error}");
            return NodeEnd::NotStarted;
        }
    };
    let (clients, security) = match listening::tls(settings) {
        Ok(tls) => tls,
        Err(why) => {
            error!("{why}");
            return NodeEnd::NotStarted;
        }
    };
    settings.http_limits.proof.look_at_node_token().await;
    let certificates = Certificates::new(clients, security.clone());
    certificates.log_uncovered_host();
    if let Err(why) = beginning::check_has_data(settings) {
        error!("{why}");
        return NodeEnd::NotStarted;
    }
    let audit = match settings.audit.clone().map(Audit::start).transpose() {
        Ok(audit) => audit,
        Err(error) => {
            error!("start the thread of the audit log: {error}");
            return NodeEnd::NotStarted;
        }
    };
    let signals = NodeSignals { signals, reload: Arc::new(reload(certificates.clone(), audit.clone())) };
    // Bind before opening the data directory, so that a second node started by mistake doesn't form an unwanted cluster.
    match listening::open(settings, certificates, security, audit) {
        Ok(inputs) => {
            kunci_process::spawn(systemd::feed_watchdog());
            if inputs.founding.awaits_cluster(&settings.data) {
                systemd::tell_awaiting().await;
            }
            let tell_lead =
                |replica: &Replica| drop(kunci_process::spawn(systemd::tell_lead(replica.clone())));
            live(inputs, signals.stops(), Box::new(tell_lead)).await
        }
        Err(why) => {
            error!("{why}");
            NodeEnd::NotStarted
        }
    }
}

/// Runs a node on any network and disk, from its first connection to its end.
pub fn live(inputs: NodeInputs, signals: StopSignals, entered: OnEntered) -> BoxFuture<'static, NodeEnd> {
    // Boxed, so that the node's future is compiled only in this crate, and not again in each crate that awaits it.
    Box::pin(serve(inputs, signals, entered))
}

async fn serve(inputs: NodeInputs, mut signals: StopSignals, entered: OnEntered) -> NodeEnd {
    let NodeInputs {
        listener,
        certificates,
        peers,
        mut replica,
        audit,
        protocols,
        http_limits,
        native_limits,
        founding,
    } = inputs;
    let (listen, advertised) = (listener.address(), replica.member.address.clone());
    let (data, replication) = (replica.data.clone(), replica.replication.name());
    replica.observer = audit.clone().map(|audit| Arc::new(audit) as Arc<dyn Observer>);
    let mut running = RunningServers::new(http_limits, native_limits, &replica, &certificates, audit);
    // Certificates may be replaced during the wait for a cluster, too.
    kunci_process::spawn(certificates.clone().keep_up());
    let servers = running.servers.clone();
    let (mut stray_calls, may_be_missed) = (peers.stray_calls(), founding.may_be_missed(&replica));
    let mut beginning = Beginning { config: replica, founding, peers, servers: &servers };
    let invited = beginning.listen_first().await;
    let begun = if beginning.awaits_cluster() {
        running.serve(listener, certificates.clients(), protocols.clone());
        signals.or_else(beginning.wait()).await
    } else {
        // Serve clients only once the replica is open, so that nobody takes this node for one without a cluster.
        let begun = signals.or_else(beginning.at_once(invited)).await;
        if let Ok(Ok(_)) = &begun {
            running.serve(listener, certificates.clients(), protocols);
        }
        begun
    };
    let replica = match begun {
        Ok(Ok(replica)) => replica,
        Ok(Err(why)) => {
            error!("{why}");
            running.close().await;
            return NodeEnd::NotStarted;
        }
        Err(signal) => return running.stop(None, signal, &mut signals).await,
    };
    kunci_process::spawn(leader_notice::announce(replica.clone(), listen, advertised));
    kunci_process::spawn(leader_notice::log_changes(replica.clone(), data.clone()));
    if !founding.is_by_itself() {
        // Calls that came before the node was asked to form its cluster have stopped, or it would have refused.
        stray_calls.next().now_or_never();
    }
    entered(&replica);
    tokio::select! {
        biased;
        signal = signals.next() => running.stop(Some(&replica), signal, &mut signals).await,
        why = replica.failed() => {
            let kept = match replication {
                ReplicationMode::Quorum => "nothing that was acknowledged is lost",
                ReplicationMode::Priority => "its last changes may be lost",
            };
            error!("this node can't go on: {why}; {kept}, start it again");
            NodeEnd::Failed
        }
        call = missed::while_alone(stray_calls, &replica), if may_be_missed => {
            error!("{}", missed::two_clusters(call, &replica, &data));
            NodeEnd::Failed
        }
        why = running.ended() => {
            error!("the service of clients ended by itself: {why}");
            NodeEnd::Failed
        }
        never = servers.http.keep_sampling() => match never {},
    }
}

/// Ends the process on a panic. A panic is a bug, and a partly working node would look alive.
fn end_on_panic() {
    std::panic::set_hook(Box::new(|panic| {
        error!("this node has a bug and ends: {panic}; {IF_NO_NODE_STARTS}");
        log::last_lines();
        std::process::exit(EXIT_FATAL);
    }));
}

/// Raises this process's limit of open files as far as it may.
///
/// Each connection is an open file, and the usual default limit is too low for that.
pub fn raise_open_files_max() {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: raised_open_files_max(limit), ..limit })
    {
        tracing::debug!(%error, "the limit of open files stays as it is");
    }
}

/// The hard limit is infinite only on macOS, whose setrlimit(2) says to ask for `OPEN_MAX` then.
fn raised_open_files_max(limit: Rlimit) -> Option<u64> {
    const OPEN_MAX: u64 = 10_240;
    limit.maximum.or(limit.current.map(|current| current.max(OPEN_MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::{ClientTls, ClientTlsFiles};
    use crate::http::HttpLimits;
    use crate::native::NativeLimits;
    use crate::protocols::ProtocolSettings;
    use kunci_replica::{Member, PeerEndpoint, PeerSecurity, ReplicaConfig};
    use std::net::SocketAddr;
    use std::time::Duration;

    #[test]
    fn the_limit_of_open_files_is_raised_to_a_finite_number_and_never_lowered() {
        let raised = |current, maximum| raised_open_files_max(Rlimit { current, maximum });
        assert_eq!(raised(Some(1_024), Some(524_288)), Some(524_288));
        assert_eq!(raised(Some(256), None), Some(10_240));
        assert_eq!(raised(Some(50_000), None), Some(50_000));
        assert_eq!(raised(None, None), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_waits_for_a_cluster_takes_up_a_new_certificate() {
        let directory = kunci_harness::tempdir();
        let [cert, key, data] = ["cert", "key", "data"].map(|name| directory.path().join(name));
        let files = ClientTlsFiles {
            cert,
            key,
            client_ca: None,
            is_client_cert_required: false,
            is_tls13_required: false,
        };
        let issue = || {
            let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
            std::fs::write(&files.cert, made.cert.pem()).unwrap();
            std::fs::write(&files.key, made.signing_key.serialize_pem()).unwrap();
        };
        issue();
        let certificates =
            Certificates::new(Some(ClientTls::load(files.clone()).unwrap()), PeerSecurity::Plain);
        let listen = SocketAddr::from(([127, 0, 0, 1], 0));
        let inputs = NodeInputs {
            listener: kunci_process::listen(listen).unwrap(),
            certificates: certificates.clone(),
            peers: PeerEndpoint::new(kunci_process::listen(listen).unwrap(), PeerSecurity::Plain),
            replica: ReplicaConfig::new(&data, Member::default()),
            audit: None,
            protocols: ProtocolSettings::default(),
            http_limits: HttpLimits::default(),
            native_limits: NativeLimits::default(),
            founding: Founding::WhenAsked,
        };
        issue();

        let life = live(inputs, StopSignals::new(futures::stream::empty()), Box::new(|_| {}));
        let ended = kunci_process::timeout(Duration::from_secs(25), life).await;

        assert_eq!(ended.ok(), None);
        assert_eq!(certificates.reloads(), [1, 0]);
    }
}
