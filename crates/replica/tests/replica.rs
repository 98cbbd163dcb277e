//! Tests one replica with real files: it keeps what it acknowledges, and answers every waiting call.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that can't go on should fail on the spot")]

use kunci_core::command::{Acquire, Command, Proof, Release, Renew, Renewal};
use kunci_core::reply::{AcquireRefusal, AcquireReply, Grant, LeaseEnd, ReleaseReply, Repeated, Reply};
use kunci_harness::commands::{self, decided};
use kunci_harness::eventually as until;
use kunci_harness::log_store;
use kunci_harness::replica;
use kunci_harness::virtual_time;
use kunci_replica::data_directory::{DataDirectory, Expected};
use kunci_replica::log_store::LogOptions;
use kunci_replica::raft_types::{EntryBytes, LogId, Payload};
use kunci_replica::{Decision, Member, QueuedCall, Refusal, Replica, ReplicaConfig};
use kunci_types::{Caller, CallerName, LeaseId, Origin, Owner, RequestId, ResourceName, Ttl, Wait};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tempfile::TempDir;

const HOLD: Duration = Duration::from_secs(20);

/// A serving replica, and its directory.
async fn start() -> (Replica, TempDir) {
    let data = kunci_harness::tempdir();
    (replica::serving(data.path()).await, data)
}

fn name(text: &str) -> ResourceName {
    ResourceName::parse(text).unwrap()
}

/// An acquire of `r` by `owner` with its own request id, for 30 s.
fn acquire(owner: &str, wait: Wait) -> Acquire {
    static NUMBER: AtomicU64 = AtomicU64::new(1);
    let number = NUMBER.fetch_add(1, Ordering::Relaxed);
    let owner = Owner::parse(owner).unwrap();
    Acquire {
        locks: name("r").into(),
        caller: Caller::Unproven(owner.clone()),
        request_id: RequestId::parse(owner.as_str()).unwrap(),
        owner,
        ttl: Some(Ttl::from_ms(30_000)),
        wait,
        ..commands::acquire(number)
    }
}

async fn final_reply(decision: Decision) -> AcquireReply {
    commands::final_reply(decision).await.unwrap()
}

async fn granted(replica: &Replica, acquire: Acquire) -> Grant {
    commands::granted(replica, acquire).await.unwrap()
}

async fn queued(replica: &Replica, owner: &str) -> QueuedCall {
    let Decision::Queued(call) = decided(replica, acquire(owner, Wait::UpToMs(60_000))).await else {
        panic!("not queued")
    };
    call
}

async fn release(replica: &Replica, grant: Grant) -> ReleaseReply {
    let release = Release {
        resource: name("r"),
        proof: Proof::LeaseId(grant.lease_id),
        close_for: None,
        session: None,
        report: None,
    };
    match replica.propose(Command::Release(release)).await.unwrap().value {
        Reply::Release(reply) => reply,
        other => panic!("{other:?}"),
    }
}

/// Checks guarantees S2 (tokens grow) and S5 (a request is granted at most once): leases, outcomes and the token counter outlive
/// the process.
#[tokio::test]
async fn what_was_acknowledged_is_there_after_a_restart() {
    let (replica, data) = start().await;
    let first = granted(&replica, acquire("a", Wait::Try)).await;
    assert_eq!(release(&replica, first.clone()).await, ReleaseReply::Released(Repeated::No));
    let second = granted(&replica, acquire("b", Wait::Try)).await;
    replica.stop().await;
    drop(replica);

    let replica = replica::serving(data.path()).await;
    let status = replica.read(|table| table.status(&name("r"))).await.unwrap().value;
    assert_eq!(status.holder.unwrap().token, second.token);
    assert_eq!(release(&replica, first.clone()).await, ReleaseReply::Released(Repeated::Yes));
    assert_eq!(release(&replica, second.clone()).await, ReleaseReply::Released(Repeated::No));
    let third = granted(&replica, acquire("c", Wait::Try)).await;
    assert!(third.token > second.token && second.token > first.token);
    replica.stop().await;
}

/// Checks guarantees S2 (tokens grow) and S5 (a request is granted at most once) across a snapshot and the purge of the log.
#[tokio::test]
async fn a_repeated_acquire_gets_the_same_lease_after_a_snapshot_and_a_restart() {
    let (replica, data) = start().await;
    let held = granted(&replica, acquire("a", Wait::Try)).await;
    replica.trigger_snapshot().await;
    let snapshots = data.path().join("snapshots");
    until("a snapshot file is there", async || {
        std::fs::read_dir(&snapshots).is_ok_and(|files| {
            files.flatten().any(|file| file.file_name().to_string_lossy().ends_with(".kunci"))
        })
    })
    .await;
    replica.stop().await;
    drop(replica);

    let replica = replica::serving(data.path()).await;
    let again = granted(&replica, acquire("a", Wait::Try)).await;
    assert_eq!((again.lease_id, again.token, again.repeated), (held.lease_id, held.token, Repeated::Yes));
    replica.stop().await;
}

/// Checks guarantee S6 (waiters are served in order): a release grants the lock to the waiter, whose call gets the answer.
#[virtual_time::test]
async fn a_release_hands_over_to_the_waiting_call() {
    let (replica, _data) = start().await;
    let mut held = granted(&replica, acquire("first", Wait::Try)).await;
    for round in 0..50 {
        let waiter = decided(&replica, acquire(&format!("w{round}"), Wait::UpToMs(60_000))).await;
        assert_eq!(release(&replica, held.clone()).await, ReleaseReply::Released(Repeated::No));
        let AcquireReply::Granted(grant) = final_reply(waiter).await else { panic!("not granted") };
        assert!(grant.token > held.token);
        held = grant;
    }
}

/// Checks guarantee L3 (gone waiters leave): a waiter whose call went away is skipped at once.
#[virtual_time::test]
async fn a_waiter_whose_call_went_away_is_passed_over() {
    let (replica, _data) = start().await;
    let held = granted(&replica, acquire("a", Wait::Try)).await;
    let gone = decided(&replica, acquire("b", Wait::UpToMs(60_000))).await;
    let stays = decided(&replica, acquire("c", Wait::UpToMs(60_000))).await;
    drop(gone);
    until("b is detached", async || {
        let queue = replica.read(|table| table.queue(&name("r"))).await.unwrap().value;
        queue.iter().any(|waiter| waiter.owner.as_str() == "b" && !waiter.attached)
    })
    .await;
    release(&replica, held).await;
    assert!(matches!(final_reply(stays).await, AcquireReply::Granted(_)));
}

/// The lease of a grant that was never delivered ends after the waiter grace, the time that its client has to call again.
#[virtual_time::test]
async fn a_grant_that_nobody_saw_is_abandoned_after_the_grace() {
    let (replica, _data) = start().await;
    let call = decided(&replica, acquire("a", Wait::Try)).await;
    assert!(matches!(call, Decision::Granted(..)));
    drop(call);
    until("the lease is over", async || {
        let status = replica.read(|table| table.status(&name("r"))).await.unwrap().value;
        status.holder.is_none() && status.lock_delay_ms.is_none()
    })
    .await;
    let again = decided(&replica, acquire("a", Wait::Try)).await;
    let ended = final_reply(again).await;
    assert!(
        matches!(ended, AcquireReply::Refused(AcquireRefusal::LeaseEnded { how: LeaseEnd::Abandoned, .. })),
        "{ended:?}"
    );
}

/// A client that calls again within the waiter grace gets its undelivered grant, and keeps it.
#[virtual_time::test]
async fn a_client_that_comes_back_in_time_keeps_its_unseen_grant() {
    let (replica, _data) = start().await;
    drop(decided(&replica, acquire("a", Wait::Try)));
    tokio::time::sleep(Duration::from_secs(1)).await;
    let back = granted(&replica, acquire("a", Wait::Try)).await;
    tokio::time::sleep(Duration::from_secs(11)).await;
    assert_eq!(release(&replica, back).await, ReleaseReply::Released(Repeated::No));
}

#[virtual_time::test]
async fn a_call_that_was_held_long_enough_is_told_its_place_and_detached() {
    let (replica, _data) = start().await;
    let held = granted(&replica, acquire("a", Wait::Try)).await;
    let call = queued(&replica, "b").await;
    let outcome = call.answer(Duration::from_millis(100)).await;
    assert!(matches!(&outcome, Decision::StillQueued(position) if position.value == 1));
    release(&replica, held).await;
    // The waiter was skipped while it had no open call. So the resource is free, and the waiter gets it when it calls again.
    let back = granted(&replica, acquire("b", Wait::UpToMs(60_000))).await;
    assert_eq!(back.repeated, Repeated::No);
}

/// Checks guarantee S2 (tokens grow in the log's order): a grant reports the log position of the step that made it.
#[virtual_time::test]
async fn a_grant_that_comes_just_before_a_call_is_sent_away_keeps_its_position() {
    let (replica, _data) = start().await;
    let held = granted(&replica, acquire("a", Wait::Try)).await;
    let call = queued(&replica, "b").await;
    let mut answer = std::pin::pin!(call.answer(Duration::from_millis(100)));
    assert!(futures::poll!(&mut answer).is_pending());
    tokio::time::sleep(Duration::from_millis(200)).await;

    // The release is queued first, and the detach before either is applied.
    let release = Release {
        resource: name("r"),
        proof: Proof::LeaseId(held.lease_id),
        close_for: None,
        session: None,
        report: None,
    };
    let (released, outcome) = tokio::join!(biased; replica.propose(Command::Release(release)), answer);

    let Decision::Granted(answered, _) = outcome else { panic!("not granted") };
    assert_eq!(answered.position, released.unwrap().position);
}

#[virtual_time::test]
async fn stopping_ends_waiting_calls_and_refuses_new_ones() {
    let (replica, _data) = start().await;
    granted(&replica, acquire("a", Wait::Try)).await;
    let call = queued(&replica, "b").await;
    let waiting = tokio::spawn(async move { call.answer(HOLD).await });
    tokio::time::sleep(Duration::from_millis(200)).await;
    replica.stop().await;
    assert!(matches!(waiting.await.unwrap(), Decision::Undecided(Refusal::OutcomeUnknown)));
    assert!(matches!(
        decided(&replica, acquire("c", Wait::Try)).await,
        Decision::Undecided(Refusal::NoLeader)
    ));
    assert_eq!(replica.read(|_| ()).await.err(), Some(Refusal::NoLeader));
}

/// Checks guarantee L1 (a dead holder's lock is freed): time alone ends a lease, and the next waiter gets the resource.
#[virtual_time::test]
async fn a_lease_ends_by_time_and_the_next_waiter_is_granted() {
    let (replica, _data) = start().await;
    let short = Acquire { ttl: Some(Ttl::from_ms(1_000)), ..acquire("a", Wait::Try) };
    let held = granted(&replica, short).await;
    let begun = tokio::time::Instant::now();
    let waiter = decided(&replica, acquire("b", Wait::UpToMs(10_000))).await;
    assert!(matches!(final_reply(waiter).await, AcquireReply::Granted(_)));
    let took = begun.elapsed();
    assert!(took >= Duration::from_millis(950), "{took:?}");
    assert!(took < Duration::from_millis(2_000));
    assert!(matches!(release(&replica, held).await, ReleaseReply::NotHolder(_)));
}

/// The watch sees each event once, in order, and goes on where it stopped.
#[virtual_time::test]
async fn events_are_watched_in_order_of_revision() {
    let (replica, _data) = start().await;
    let mut watch = replica.watch(None).unwrap();
    let held = granted(&replica, acquire("a", Wait::Try)).await;
    release(&replica, held.clone()).await;
    let first = watch.next().await.unwrap().unwrap();
    let second = watch.next().await.unwrap().unwrap();
    assert_eq!(first.revision, held.token.revision());
    assert_eq!(Some(second.revision), first.revision.next());
    let mut later = replica.watch(Some(first.revision)).unwrap();
    assert_eq!(later.next().await.unwrap().unwrap(), second);
    replica.stop().await;
    assert!(later.next().await.is_none());
}

/// An entry of a later release stops the node with a clear message, instead of being skipped.
#[virtual_time::test]
async fn an_unknown_entry_stops_the_replica_in_plain_words() {
    let (replica, data) = start().await;
    granted(&replica, acquire("a", Wait::Try)).await;
    replica.stop().await;
    drop(replica);
    append_of_a_later_release(data.path()).await;

    let opened = replica::alone(ReplicaConfig::new(data.path(), Member::default())).await;
    let why = match opened {
        Ok(replica) => tokio::time::timeout(kunci_harness::HANG, replica.failed()).await.unwrap(),
        Err(error) => error.to_string(),
    };
    assert!(why.contains("command 200, which this kunci doesn't know"), "{why}");
}

/// If the log's writer fails in a purge, which no caller waits for, the node fails even though it has nothing to write.
#[tokio::test]
async fn a_failed_purge_ends_an_idle_replica() {
    let data = kunci_harness::tempdir();
    let config = ReplicaConfig {
        entries_kept: 0,
        // Allow only one purge, so that no later purge notices the failure.
        entries_purged_min: 3,
        log: LogOptions { file_records_max: 2, ..LogOptions::default() },
        ..ReplicaConfig::new(data.path(), Member::default())
    };
    let replica = replica::alone(config).await.unwrap();
    assert!(replica.serving(kunci_harness::HANG).await);
    let oldest = log_store::log_files(&data.path().join("log")).remove(0);
    std::fs::remove_file(oldest).unwrap();

    // The snapshot causes a purge, which fails to remove the file that was just deleted.
    replica.trigger_snapshot().await;

    let why = tokio::time::timeout(kunci_harness::HANG, replica.failed()).await.unwrap();
    assert!(why.contains("keep the log"), "{why}");
}

/// Appends to the log an entry with command number 200, which this release doesn't know.
async fn append_of_a_later_release(data: &Path) {
    let directory = DataDirectory::open(data, Expected::default()).await.unwrap();
    let mut log = directory.open_stores(&LogOptions::default()).await.unwrap().log;
    let last = log.last().unwrap().unwrap();
    // The format of an entry that has only a time and commands.
    let mut bytes = vec![7];
    bytes.extend(0_u64.to_be_bytes());
    bytes.extend(1_u32.to_be_bytes());
    bytes.push(200);
    let mut later = log_store::entry(last.index + 1, "");
    later.log_id = LogId { index: last.index + 1, ..last };
    later.payload = Payload::Normal(EntryBytes(bytes.into()));
    log_store::append(&mut log, [later]).await.unwrap();
}

/// No quota limits renewals, so a caller can send any number of them. That must delay only this caller.
#[virtual_time::test]
async fn a_flood_of_renewals_holds_up_no_other_callers_renewal_or_release() {
    let (replica, _data) = start().await;
    let of = |caller| Origin { caller: Some(CallerName::from_log(caller)), address: None };
    let proof = || Proof::LeaseId(LeaseId::from_bytes([9; 16]));
    let renew = |count| {
        Command::Renew(Renew {
            leases: vec![Renewal { resource: name("r"), proof: proof(), ttl: None }; count],
        })
    };
    let release = Command::Release(Release {
        resource: name("r"),
        proof: proof(),
        close_for: None,
        session: None,
        report: None,
    });
    // On this one thread nothing is proposed until all of these have been submitted.
    let flood = (0..20).map(|_| replica.propose_from(renew(1_000), of("loud")));
    let quiet = [renew(1), release].map(|command| replica.propose_from(command, of("quiet")));
    let answers = futures::future::join_all(flood.chain(quiet)).await;

    let entries: Vec<_> = answers.into_iter().map(|answer| answer.unwrap().position.index).collect();
    assert!(entries[0] < entries[19], "the flood takes several entries");
    assert_eq!(entries[20..], [entries[0]; 2]);
}

/// An acquire whose timeout passed in the node's queue times out, unless the table knows its request id. Then it gets that
/// request's answer.
#[virtual_time::test]
async fn an_acquire_with_a_known_request_id_gets_its_outcome_even_after_its_timeout() {
    let (replica, _data) = start().await;
    let held = granted(&replica, acquire("a", Wait::Try)).await;
    let on = |resource: &str, acquire: Acquire| Acquire { locks: name(resource).into(), ..acquire };
    let (long_wait, hasty) = (Wait::UpToMs(10_000), Wait::UpToMs(1));
    // Three cases: a request that was granted earlier, one that is repeated while it is being proposed, and a new one.
    let acquires = [
        acquire("a", hasty),
        on("s", acquire("b", hasty)),
        on("s", acquire("b", long_wait)),
        on("s", acquire("b", hasty)),
        on("t", acquire("c", hasty)),
    ];
    let mut calls = Vec::new();
    for acquire in acquires {
        calls.push(decided(&replica, acquire));
    }
    // The clock jumps before anything is proposed.
    tokio::time::advance(Duration::from_millis(10)).await;
    let mut answers = Vec::new();
    for call in calls {
        answers.push(final_reply(call.await).await);
    }
    let token = |answer: &AcquireReply| match answer {
        AcquireReply::Granted(grant) => Some(grant.token),
        _ => None,
    };
    assert_eq!(token(&answers[0]), Some(held.token), "{answers:?}");
    assert!(token(&answers[2]).is_some(), "{answers:?}");
    assert_eq!(
        (token(&answers[1]), token(&answers[3])),
        (token(&answers[2]), token(&answers[2])),
        "{answers:?}"
    );
    assert_eq!(answers[4], AcquireReply::Refused(AcquireRefusal::TimedOut(Repeated::No)));
}

/// The log index of each answer, for acquires that are all submitted before the first is proposed.
async fn decided_together(replica: &Replica, acquires: Vec<Acquire>) -> Vec<(AcquireReply, u64)> {
    let answers = acquires.into_iter().map(|acquire| replica.propose(Command::Acquire(acquire)));
    let answers = futures::future::join_all(answers).await.into_iter().map(Result::unwrap);
    answers
        .map(|answer| match answer.value {
            Reply::Acquire(reply) => (reply, answer.position.index.get()),
            other => panic!("{other:?}"),
        })
        .collect()
}

#[virtual_time::test]
async fn tries_on_a_held_lock_cost_no_log_entry() {
    let (replica, _data) = start().await;
    granted(&replica, acquire("a", Wait::Try)).await;
    let (began, before) = (tokio::time::Instant::now(), replica.local_view(|_| ()).position.index.get());

    let mut last = before;
    for _ in 0..300 {
        for (reply, index) in decided_together(&replica, vec![acquire("b", Wait::Try); 3]).await {
            assert!(matches!(reply, AcquireReply::Refused(AcquireRefusal::Blocked { .. })), "{reply:?}");
            last = index;
        }
    }

    // Cluster time is committed once a second: by the leader's timer, by the acquires that arrive just then, or by both.
    assert!(last - before <= 3 * (began.elapsed().as_secs() + 1), "{} entries", last - before);
}

/// A client may send a release and then at once an acquire without a wait (a try). Here the try follows after a varying number of
/// task switches, so that the release is in the same entry, on its way to the disk, or applied.
#[virtual_time::test]
async fn a_try_acquire_never_overtakes_the_release_sent_before_it() {
    let (replica, _data) = start().await;
    let mut held = granted(&replica, acquire("first", Wait::Try)).await;

    for turns in 0..20 {
        let next = async {
            for _ in 0..turns {
                tokio::task::yield_now().await;
            }
            granted(&replica, acquire(&format!("next-{turns}"), Wait::Try)).await
        };
        (_, held) = futures::future::join(release(&replica, held), next).await;
    }
}
