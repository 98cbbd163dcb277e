//! Replicas of a priority cluster in one process. This covers what the unit tests and the simulator don't reach.

use kunci_core::LockTable;
use kunci_core::command::{Acquire, Command, RaiseRevision};
use kunci_harness::commands::{acquire, grant, granted, held};
use kunci_harness::replica::{endpoint, log, until};
use kunci_harness::tempdir;
use kunci_replica::{
    ChangeRefused, Lead, Member, OpenError, PeerEndpoint, PeerSecurity, PrioritySettings, Removal, Replica,
    ReplicaConfig, ReplicationSettings,
};
use kunci_types::{Metadata, NodeId, Revision};
use std::time::Duration;

/// The addresses and directories of some nodes.
struct Machines {
    peers: Vec<String>,
    directory: tempfile::TempDir,
    preempt_after: Option<Duration>,
}

impl Machines {
    async fn of(count: usize) -> Self {
        log();
        let mut taken = Vec::new();
        for _ in 0..count {
            taken.push(endpoint().await);
        }
        let peers = taken.into_iter().map(|(_, member)| member.peer).collect();
        Self { peers, directory: tempdir(), preempt_after: None }
    }

    /// The configuration of the machine with this number, from 1. Its `peers` are the machines whose numbers are in `among`.
    fn config_among(&self, number: usize, among: &[usize]) -> ReplicaConfig {
        let peers: Vec<&str> = among.iter().map(|number| self.peers[number - 1].as_str()).collect();
        let settings = PrioritySettings {
            preempt_after: self.preempt_after,
            ..PrioritySettings::new(peers.join(",").parse().unwrap())
        };
        let member = Member { peer: self.peers[number - 1].clone(), ..Member::default() };
        ReplicaConfig {
            replication: ReplicationSettings::Priority(settings),
            snapshot_every_bytes: 4 << 10,
            entries_kept: 4,
            entries_purged_min: 1,
            ..ReplicaConfig::new(self.directory.path().join(number.to_string()), member)
        }
    }

    fn config(&self, number: usize) -> ReplicaConfig {
        self.config_among(number, &Vec::from_iter(1..=self.peers.len()))
    }

    async fn form(&self, number: usize, token_floor: Option<Revision>) -> Replica {
        let config = self.config(number);
        let replica = Replica::form(config.clone(), listen(&config).await, token_floor).await.unwrap();
        leads(&replica).await;
        replica
    }

    /// Starts a node again. A node without data waits until a member invites it to join.
    async fn start(&self, number: usize) -> Replica {
        start(self.config(number)).await.unwrap()
    }
}

async fn listen(config: &ReplicaConfig) -> PeerEndpoint {
    loop {
        match kunci_process::listen(config.member.peer.parse().unwrap())
            .map(|listener| PeerEndpoint::new(listener, PeerSecurity::Plain))
        {
            Ok(endpoint) => return endpoint,
            // The endpoint of a stopped replica is still closing.
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

async fn start(config: ReplicaConfig) -> Result<Replica, OpenError> {
    let mut endpoint = listen(&config).await;
    if Replica::has_identity(&config.data) {
        return Replica::open(config, endpoint).await;
    }
    let invited = endpoint.invitation(&config.member, config.replication.peers()).await;
    Replica::join(config, endpoint, invited).await
}

async fn leads(replica: &Replica) {
    until("the node leads", || replica.lead() == Lead::Here).await;
}

async fn are_equal(one: &Replica, other: &Replica) {
    let digest = |replica: &Replica| replica.local_view(LockTable::digest).value;
    until("both have one state", || digest(one) == digest(other)).await;
}

/// Retries an acquire until it is granted, and returns the token. On a busy machine a leader may think that it has stalled.
async fn token(replica: &Replica, number: u64) -> u64 {
    loop {
        leads(replica).await;
        if let Ok(grant) = grant(replica, number).await {
            return grant.token.get();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_forms_the_cluster_above_its_floor_and_an_earlier_one_gets_the_lead_after_its_time_in_sync()
{
    let machines = Machines { preempt_after: Some(Duration::from_millis(500)), ..Machines::of(2).await };
    let second = machines.form(2, Revision::new(5 << 40)).await;
    let before = token(&second, 1).await;

    let first = machines.start(1).await;

    assert!(before > 5 << 40 && (before >> 30) % 8 == 2, "{before}");
    let after = token(&first, 2).await;
    assert!(after > before && (after >> 30) % 8 == 1, "{after}");
    assert_eq!(held(&first).await, Ok(2));
}

/// The first node has missed everything, and the second has snapshots and a purged log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_restart_of_all_the_first_node_leads_with_the_newest_state() {
    let machines = Machines::of(2).await;
    let (first, second) = (machines.form(1, None).await, machines.start(2).await);
    are_equal(&first, &second).await;
    first.hand_over().await;
    first.stop().await;
    for number in 0..300 {
        token(&second, number).await;
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    second.stop().await;

    let (second, first) = tokio::join!(machines.start(2), machines.start(1));

    token(&first, 300).await;
    assert_eq!(held(&first).await, Ok(301));
    are_equal(&first, &second).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_was_away_gets_entries_and_after_four_mebibytes_the_state() {
    let machines = Machines::of(2).await;
    let (first, mut second) = (machines.form(1, None).await, machines.start(2).await);
    let kibibyte = Some(Metadata::parse(&"m".repeat(1 << 10)).unwrap());
    for (numbers, states) in [(0..2_000, 0), (2_000..7_000, 1)] {
        are_equal(&first, &second).await;
        second.stop().await;
        for number in numbers {
            while granted(&first, Acquire { metadata: kibibyte.clone(), ..acquire(number) }).await.is_err() {
                leads(&first).await;
            }
        }

        second = machines.start(2).await;

        let index = |replica: &Replica| replica.status().applied_index;
        let received = || second.measures().snapshots_received.get();
        until("it has caught up", || index(&second) >= index(&first) && received() >= states).await;
        assert_eq!(received(), states);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_has_used_half_of_its_block_goes_on_in_its_next_one() {
    let machines = Machines::of(2).await;
    let leader = machines.form(1, None).await;
    let block = token(&leader, 1).await >> 30;

    let floor = Revision::new((block << 30) + (1 << 29)).unwrap();
    leader.propose(Command::RaiseRevision(RaiseRevision { floor })).await.unwrap();

    until("it has a new block", || leader.readings().term.get() > block).await;
    assert_eq!(token(&leader, 2).await >> 30, block + 8);
    assert_eq!(leader.status().blocks_today, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_change_by_settings_one_node_at_a_time() {
    let machines = Machines::of(3).await;
    let two = machines.config_among(1, &[1, 2]);
    let first = Replica::form(two.clone(), listen(&two).await, None).await.unwrap();
    let second = start(machines.config_among(2, &[1, 2])).await.unwrap();
    token(&first, 1).await;
    assert_eq!(first.add_member(&machines.peers[2]).await, Err(ChangeRefused::BySettings));
    assert_eq!(first.remove_member(NodeId::new(2), Removal::Forced).await, Err(ChangeRefused::BySettings));
    are_equal(&first, &second).await;

    second.stop().await;
    let second = machines.start(2).await;
    until("it follows", || matches!(second.lead(), Lead::At { .. })).await;
    until("it is heard", || first.status().members.iter().all(|member| member.healthy)).await;
    first.hand_over().await;
    first.stop().await;
    let third = machines.start(3).await;

    are_equal(&second, &third).await;
    assert_eq!((third.node_id(), held(&second).await), (NodeId::new(3), Ok(1)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_keeps_its_replication_mode_and_its_place() {
    let machines = Machines::of(3).await;
    machines.form(1, None).await.stop().await;
    let refusal = async |config| start(config).await.err().unwrap().to_string();

    let as_quorum =
        refusal(ReplicaConfig { replication: ReplicationSettings::Quorum, ..machines.config(1) }).await;
    let moved = refusal(machines.config_among(1, &[2, 1, 3])).await;
    let left_out = refusal(machines.config_among(1, &[2, 3])).await;

    assert!(
        as_quorum.contains("with replication mode priority, and this node is started with quorum"),
        "{as_quorum}"
    );
    assert!(moved.contains("holds node 1, and --peers has this node in place 2"), "{moved}");
    assert!(left_out.contains("isn't in --peers"), "{left_out}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_node_with_another_order_or_replication_takes_no_invitation() {
    let machines = Machines::of(3).await;
    let _first = machines.form(1, None).await;
    let of_quorum = ReplicaConfig { replication: ReplicationSettings::Quorum, ..machines.config(2) };

    for config in [machines.config_among(2, &[3, 2, 1]), of_quorum] {
        assert!(tokio::time::timeout(Duration::from_secs(1), start(config)).await.is_err());
    }

    assert_eq!(machines.start(2).await.node_id(), NodeId::new(2));
}
