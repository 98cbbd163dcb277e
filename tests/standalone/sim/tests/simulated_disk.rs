//! The product's stores keep their promises on the simulated disk, as they do on real files.

#![expect(clippy::unwrap_used, reason = "a test that can't set up its files should fail on the spot")]

// The helpers of the product's own tests of its stores.

use kunci_harness::commands;
use kunci_harness::log_store::{append, entry, membership, small_files, text_of, texts, vote};
use kunci_process::files;
use kunci_replica::data_directory::{DataDirectory, DirectoryError, Expected, Stores};
use kunci_replica::log_store::LogStore;
use kunci_replica::raft_types::{LogId, SnapshotMeta, StoredMembership, TypeConfig};
use kunci_replica::{ClusterId, Member, PeerEndpoint, PeerSecurity, Replica, ReplicaConfig, StateMachine};
use kunci_sim::disk::{DataPart, Disk, Loss};
use kunci_sim::randomness::Seeded;
use kunci_types::NodeId;
use openraft::storage::RaftLogStorage;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{RaftLogReader, StorageError};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const DATA: &str = "/data";

/// Opens the node's directory as a new process would.
async fn open(disk: &Disk) -> Result<(DataDirectory, Stores), DirectoryError> {
    open_at(disk, DATA, None).await
}

async fn open_at(
    disk: &Disk,
    directory: &str,
    cluster_id: Option<ClusterId>,
) -> Result<(DataDirectory, Stores), DirectoryError> {
    let expected = Expected { cluster_id, ..Expected::default() };
    files::using(disk.mount(), async {
        let data = DataDirectory::open(Path::new(directory), expected).await?;
        let stores = data.open_stores(&small_files()).await?;
        Ok((data, stores))
    })
    .await
}

fn covering(index: u64) -> SnapshotMeta {
    let last = Some(LogId::new_term_index(1, index));
    SnapshotMeta { last_log_id: last, last_membership: StoredMembership::new(last, membership()) }
}

struct OnSimulatedDisk {
    cluster_id: ClusterId,
    built: AtomicU64,
}

impl StoreBuilder<TypeConfig, LogStore, StateMachine, (Disk, DataDirectory)> for OnSimulatedDisk {
    async fn build(
        &self,
    ) -> Result<((Disk, DataDirectory), LogStore, StateMachine), StorageError<TypeConfig>> {
        let number = self.built.fetch_add(1, Ordering::Relaxed);
        let disk = Disk::new(Seeded::new(number));
        // Each store has its own directory.
        let (data, stores) = open_at(&disk, &format!("/{number}"), Some(self.cluster_id)).await.unwrap();
        Ok(((disk, data), stores.log, StateMachine::open(stores.snapshots).unwrap()))
    }
}

/// The same tests as on real files.
#[test]
fn the_storage_contract_of_the_consensus_library_holds_on_a_simulated_disk() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    let builder =
        OnSimulatedDisk { cluster_id: kunci_replica::random_cluster_id().unwrap(), built: AtomicU64::new(0) };
    runtime.unwrap().block_on(Suite::test_all(builder)).unwrap();
}

/// What a test has written to a node's stores, and which of it was acknowledged.
#[derive(Default)]
struct WrittenData {
    vote: u64,
    /// The acknowledged text of each entry by index, without entries whose removal was requested since.
    acknowledged: BTreeMap<u64, String>,
    /// The last index of the log, according to the operations so far.
    last: u64,
    purged: u64,
    snapshot: u64,
    written: u64,
}

impl WrittenData {
    /// Runs one operation of a node on its stores. `None` if the disk was taken away meanwhile.
    async fn step(&mut self, stores: &mut Stores, random: &mut Seeded) -> Option<()> {
        let Stores { log, snapshots } = stores;
        match random.below(12) {
            // No node has an entry before it has a vote.
            step if step == 0 || self.vote == 0 => {
                log.save_vote(&vote(self.vote + 1)).await.ok()?;
                self.vote += 1;
            }
            1 if self.last > self.purged + 2 => {
                let kept = self.last - 1;
                // Once the truncation is requested, a crash may or may not leave the entry.
                self.acknowledged.remove(&self.last);
                log.truncate_after(Some(LogId::new_term_index(1, kept))).await.ok()?;
                self.last = kept;
            }
            2 if self.last > self.snapshot => {
                let chunks = [vec![7; random.index(9_000)], b"end".to_vec()];
                snapshots.write(covering(self.last), NodeId::new(3), chunks).await.ok()?;
                self.snapshot = self.last;
            }
            3 if self.snapshot > self.purged => {
                self.acknowledged.retain(|index, _| *index > self.snapshot);
                log.purge(LogId::new_term_index(1, self.snapshot)).await.ok()?;
                self.purged = self.snapshot;
            }
            _ => {
                self.written += 1;
                let text = format!("{} {}", self.written, "x".repeat(random.index(600)));
                self.last += 1;
                append(log, [entry(self.last, &text)]).await.ok()?;
                self.acknowledged.insert(self.last, text);
            }
        }
        Some(())
    }

    /// Checks that all acknowledged data is there, and continues at the log's current end.
    async fn check(&mut self, stores: &mut Stores, seed: u64) {
        let log = &mut stores.log;
        let found = log.vote().unwrap().map_or(0, |vote| vote.leader_id.term);
        assert!(
            found == self.vote || found == self.vote + 1,
            "seed {seed}: vote {found}, expected {}",
            self.vote
        );
        self.vote = found;
        let snapshot = stores.snapshots.newest().and_then(|newest| newest.meta().last_log_id);
        assert!(snapshot.map_or(0, |last| last.index) >= self.snapshot, "seed {seed}: a snapshot is gone");
        self.snapshot = snapshot.map_or(0, |last| last.index);
        self.purged = log.purged().unwrap().map_or(0, |id| id.index);
        let entries = log.try_get_log_entries(..).await.unwrap();
        let found: BTreeMap<u64, String> =
            entries.iter().map(|entry| (entry.log_id.index, text_of(entry))).collect();
        for (index, text) in &self.acknowledged {
            assert_eq!(found.get(index), Some(text), "seed {seed}: entry {index} is gone");
        }
        self.last = log.last().unwrap().map_or(0, |id| id.index);
        // A node may rely on whatever it has read from the log, so all of it counts as acknowledged from now on.
        self.acknowledged = found;
    }
}

/// Defends S4 (nothing acknowledged is lost): a node opens after any crash at any time, and has all its acknowledged data. This
/// includes data that it found after only its process had died, and relied on since.
#[tokio::test(start_paused = true)]
async fn what_was_acknowledged_outlives_any_crash_and_no_crash_is_taken_for_damage() {
    let mut torn = 0;
    for seed in 0..400 {
        let (mut random, disk) = (Seeded::of(seed, "test"), Disk::new(Seeded::of(seed, "disk")));
        let mut known = WrittenData::default();
        for life in 0..6 {
            let opened = open(&disk).await;
            let (data, mut stores) =
                opened.unwrap_or_else(|error| panic!("seed {seed}, life {life}: {error}"));
            known.check(&mut stores, seed).await;
            let lives_for = Duration::from_millis(random.below(60));
            let lived = async { while known.step(&mut stores, &mut random).await.is_some() {} };
            tokio::time::timeout(lives_for, lived).await.ok();
            match random.below(4) {
                0 => disk.cut(),
                1 => drop(disk.lose_power(Loss::Torn)),
                _ => drop(disk.lose_power(Loss::Some)),
            }
            drop((data, stores));
        }
        torn += disk.counts().torn_files;
    }
    assert!(torn > 100, "only {torn} torn files: the seeds test too little");
}

/// Defends S4: the process that made the directory may have been killed before it synced the directory's name, and a power cut
/// would then remove the directory with all its data.
#[tokio::test(start_paused = true)]
async fn a_directory_that_an_earlier_process_made_outlives_a_power_cut_once_a_node_has_started_in_it() {
    let disk = Disk::new(Seeded::new(7));
    disk.set_hanging(true);
    let killed_before_its_first_sync = open(&disk);
    assert!(tokio::time::timeout(Duration::from_secs(1), killed_before_its_first_sync).await.is_err());
    disk.set_hanging(false);
    let (data, mut stores) = open(&disk).await.unwrap();
    stores.log.save_vote(&vote(1)).await.unwrap();
    append(&mut stores.log, [entry(1, "one")]).await.unwrap();

    disk.lose_power(Loss::All);
    drop((data, stores));

    let (_data, mut stores) = open(&disk).await.unwrap();
    assert_eq!(texts(&mut stores.log).await, ["one"]);
}

/// Damage to stored data is detected.
#[tokio::test(start_paused = true)]
async fn a_flipped_bit_is_found_wherever_it_is() {
    for seed in 0..300 {
        let disk = Disk::new(Seeded::new(seed));
        let (data, mut stores) = open(&disk).await.unwrap();
        stores.log.save_vote(&vote(1)).await.unwrap();
        append(&mut stores.log, (1..=9).map(|index| entry(index, "text"))).await.unwrap();
        stores.snapshots.write(covering(8), NodeId::new(3), [vec![7; 100]]).await.unwrap();
        stores.log.purge(LogId::new_term_index(1, 6)).await.unwrap();
        stores.log.sync().await.unwrap();
        disk.cut();
        drop((data, stores));
        let part = [DataPart::Log, DataPart::Snapshots, DataPart::Identity][seed as usize % 3];
        let bit = disk.flip_bit(part).unwrap();

        let words = open(&disk).await.map(drop).unwrap_err().to_string();

        assert!(words.contains("rebuild this member"), "{bit}: {words}");
    }
}

/// A disk with a vote and nine entries of equal length, each in a write of its own, whose node is dead.
async fn with_nine_entries(seed: u64) -> Disk {
    let disk = Disk::new(Seeded::new(seed));
    let (_data, mut stores) = open(&disk).await.unwrap();
    stores.log.save_vote(&vote(1)).await.unwrap();
    for index in 1..=9 {
        append(&mut stores.log, [entry(index, "text")]).await.unwrap();
    }
    disk.cut();
    disk
}

#[tokio::test(start_paused = true)]
async fn a_misdirected_write_is_found_once_another_write_follows() {
    let mut misdirected = 0;
    for seed in 0..100 {
        let disk = with_nine_entries(seed).await;
        let (data, mut stores) = open(&disk).await.unwrap();
        let Some(write) = disk.misdirect_write() else { continue };
        misdirected += 1;
        assert!(!disk.has_damage(DataPart::Log), "so far the log has only lost its end");
        append(&mut stores.log, [entry(10, "text")]).await.unwrap();
        disk.cut();
        drop((data, stores));

        assert!(disk.has_damage(DataPart::Log), "{write}");
        assert!(open(&disk).await.is_err(), "{write}");
    }
    // With the other seeds, the write lands on a snapshot or finds no older data to land on.
    assert!(misdirected >= 25, "{misdirected}");
}

#[tokio::test(start_paused = true)]
async fn a_failed_read_keeps_a_directory_from_opening_and_costs_no_entry() {
    for seed in 0..100 {
        let disk = with_nine_entries(seed).await;
        disk.set_failing_reads(300_000);
        let is_open = open(&disk).await.is_ok();
        assert_eq!(is_open, disk.counts().failed_reads == 0, "seed {seed}");

        disk.set_failing_reads(0);

        let (_data, mut stores) = open(&disk).await.unwrap();
        assert_eq!(texts(&mut stores.log).await.len(), 9, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_failed_sync_or_write_the_log_takes_nothing_more() {
    for fault in [Disk::set_failing, |disk: &Disk, _: bool| disk.set_room(Some(10))] {
        let disk = Disk::new(Seeded::new(5));
        let (_data, mut stores) = open(&disk).await.unwrap();
        stores.log.save_vote(&vote(1)).await.unwrap();
        append(&mut stores.log, [entry(1, "one")]).await.unwrap();
        fault(&disk, true);
        let failure = append(&mut stores.log, [entry(2, &"more than the padding".repeat(200))])
            .await
            .unwrap_err()
            .to_string();
        assert!(failure.contains("os error"), "{failure}");

        disk.set_failing(false);
        disk.set_room(None);

        assert!(append(&mut stores.log, [entry(3, "three")]).await.is_err(), "it goes on after a failure");
        assert!(stores.log.save_vote(&vote(9)).await.is_err());
        let (_data, mut stores) = open(&disk).await.unwrap();
        assert_eq!(texts(&mut stores.log).await[0], "one");
    }
}

#[tokio::test(start_paused = true)]
async fn what_a_node_finds_in_its_log_after_a_failed_sync_outlives_a_power_cut() {
    let mut found_the_entry = 0;
    for seed in 0..20 {
        let disk = with_nine_entries(seed).await;
        let (_data, mut stores) = open(&disk).await.unwrap();
        disk.set_failing(true);
        append(&mut stores.log, [entry(10, "failed")]).await.unwrap_err();
        disk.set_failing(false);
        let (_data, mut stores) = open(&disk).await.unwrap();
        let found = texts(&mut stores.log).await;
        found_the_entry += usize::from(found.len() == 10);

        disk.lose_power(Loss::All);

        let (_data, mut stores) = open(&disk).await.unwrap();
        assert_eq!(texts(&mut stores.log).await, found, "seed {seed}");
    }
    assert!(found_the_entry > 0);
}

/// The node that lives on the disk, or a new one.
async fn replica(disk: &Disk) -> Replica {
    let config =
        ReplicaConfig { snapshot_every_bytes: 4 << 10, ..ReplicaConfig::new(DATA, Member::default()) };
    let loopback = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
    let peers = PeerEndpoint::new(kunci_process::listen(loopback).unwrap(), PeerSecurity::Plain);
    let open = async {
        if Replica::has_identity(Path::new(DATA)) {
            Replica::open(config, peers).await
        } else {
            Replica::form(config, peers, None).await
        }
    };
    let replica = files::using(disk.mount(), open).await.unwrap();
    assert!(replica.serving(Duration::from_secs(5)).await, "the replica doesn't serve");
    replica
}

/// Defends S4 for a whole replica, not only its stores.
#[tokio::test(start_paused = true)]
async fn a_replica_keeps_what_it_granted_over_crashes_of_its_machine() {
    let disk = Disk::new(Seeded::new(3));
    let mut token = 0;
    for life in 0..5 {
        let replica = replica(&disk).await;
        assert_eq!(commands::held(&replica).await.unwrap(), life * 20);
        for number in life * 20..(life + 1) * 20 {
            let granted = commands::grant(&replica, number).await.unwrap().token.get();
            assert!(granted > token);
            token = granted;
        }
        disk.lose_power(Loss::Some);
        replica.stop().await;
    }
    assert!(disk.files().iter().any(|(path, _)| path.starts_with("/data/snapshots")), "no snapshot was made");
}

/// Code in a simulated process, and in its tasks, uses the disk of its host without being passed it.
#[tokio::test(start_paused = true)]
async fn a_process_keeps_its_data_on_the_disk_of_its_host() {
    let disk = Disk::new(Seeded::new(3));
    let process = kunci_process::Host::default().with_files(disk.mount()).start("node");
    process.run(DataDirectory::open(Path::new(DATA), Expected::default())).await.unwrap().unwrap();
    assert!(process.enter(|| Replica::has_identity(Path::new(DATA))));
    assert!(disk.files().iter().any(|(path, _)| path.starts_with(DATA)));
    assert!(!Replica::has_identity(Path::new(DATA)));
}
