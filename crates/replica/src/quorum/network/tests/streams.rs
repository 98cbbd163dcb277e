//! Tests successive streams of append requests over one persistent connection, against a scripted other end.

use super::super::client::PeerClient;
use super::super::frames::{APPEND, REFUSED};
use super::super::overdue::OverdueEntries;
use super::net::{Net, member};
use crate::raft_types::encoding::Encoded;
use crate::raft_types::{Entry, LogId, Payload, TypeConfig, Vote};
use futures::{StreamExt, stream};
use kunci_transport::{EndpointGuard, Frame, Frames, Incoming, Purpose};
use kunci_types::{LogIndex, NodeId};
use openraft::errors::RPCError;
use openraft::impls::leader_id_std::LeaderId;
use openraft::network::{NetStreamAppend, RPCOption, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

/// The time limit that the consensus library sets for heartbeats and entries: one heartbeat interval.
fn option() -> RPCOption {
    RPCOption::new(Duration::from_millis(50))
}

fn log_id(index: LogIndex) -> LogId {
    LogId::new_term_index(1, index.get())
}

/// An empty request that stands at `index`, so that it can be distinguished from others.
fn request(index: LogIndex) -> AppendEntriesRequest<TypeConfig> {
    let vote = Vote { leader_id: LeaderId { term: 1, voted_for: NodeId::new(1) }, committed: true };
    AppendEntriesRequest { vote, prev_log_id: Some(log_id(index)), entries: Vec::new(), leader_commit: None }
}

struct Fixture {
    net: Net,
    client: PeerClient,
    overdue: OverdueEntries,
    taken: mpsc::Receiver<Incoming>,
    _endpoint: EndpointGuard,
}

/// A client of node 1 to node 2, where the test answers.
async fn fixture() -> Fixture {
    let net = Net::default();
    let (taken, endpoint) = net.scripted(2);
    let mut networks = net.networks(1);
    let client = networks.new_client(NodeId::new(2), &member(2)).await;
    Fixture { net, client, overdue: networks.overdue, taken, _endpoint: endpoint }
}

impl Fixture {
    fn made(&self) -> usize {
        self.net.route(NodeId::new(1), NodeId::new(2)).made.load(Relaxed)
    }
}

/// The next connection, as the other end sees it.
async fn accept(taken: &mut mpsc::Receiver<Incoming>) -> Other {
    let incoming = taken.recv().await.unwrap();
    assert_eq!((incoming.from, incoming.purpose), (NodeId::new(1), Purpose::Append));
    Other::new(incoming.connection.into_frames())
}

/// Sends the requests in one stream and gives all answers.
async fn send(
    client: &mut PeerClient,
    indexes: &[u64],
) -> Vec<Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>> {
    let requests =
        stream::iter(indexes.iter().map(|index| request(LogIndex::new(*index))).collect::<Vec<_>>());
    client.stream_append(requests, option()).await.unwrap().collect().await
}

/// The other end of a connection.
struct Other {
    frames: Frames,
    /// The number of the next request to be answered.
    answered: u64,
}

impl Other {
    fn new(frames: Frames) -> Self {
        Self { frames, answered: 0 }
    }

    async fn index_of_next(&mut self) -> u64 {
        let frame = self.frames.reader.read(1 << 20).await.unwrap().unwrap();
        let (_, Encoded(request)): (u64, Encoded<AppendEntriesRequest<TypeConfig>>) = frame.value().unwrap();
        request.prev_log_id.unwrap().index
    }

    async fn say(&mut self, answer: AppendResult<TypeConfig>) {
        let frame = Frame::holding(APPEND, &(self.answered, Encoded(answer))).unwrap();
        self.answered += 1;
        self.frames.writer.send(&frame).await.unwrap();
    }

    /// Answers so many requests with success.
    async fn answer(&mut self, times: usize) {
        for _ in 0..times {
            let index = self.index_of_next().await;
            self.say(Ok(Some(log_id(LogIndex::new(index))))).await;
        }
    }

    /// Reads until the connection ends.
    async fn end(&mut self) {
        while self.frames.reader.read(1 << 20).await.unwrap_or(None).is_some() {}
    }
}

/// The library opens a stream for each heartbeat.
#[tokio::test(start_paused = true)]
async fn many_short_streams_share_one_connection_and_each_ends_without_an_error() {
    let mut fixture = fixture().await;
    let mut first = None;
    for index in 0..100 {
        let indexes = [index];
        let sending = send(&mut fixture.client, &indexes);
        let answering = async {
            if first.is_none() {
                first = Some(accept(&mut fixture.taken).await);
            }
            first.as_mut().unwrap().answer(1).await;
        };
        let (answers, ()) = tokio::join!(sending, answering);
        assert_eq!(answers, [Ok(Ok(Some(log_id(LogIndex::new(index)))))]);
    }
    assert_eq!(fixture.made(), 1);
}

/// A stream ends only after each of its requests has an answer.
#[tokio::test(start_paused = true)]
async fn requests_are_sent_without_waiting_and_all_answers_come_before_the_end() {
    let mut fixture = fixture().await;
    let sending = send(&mut fixture.client, &[1, 2, 3]);
    let answering = async {
        let mut other_end = accept(&mut fixture.taken).await;
        for expected in 1..=3 {
            assert_eq!(other_end.index_of_next().await, expected);
        }
        sleep(Duration::from_millis(300)).await;
        for index in 1..=3 {
            other_end.say(Ok(Some(log_id(LogIndex::new(index))))).await;
        }
    };
    let (answers, ()) = tokio::join!(sending, answering);
    let indexes = answers.into_iter().map(|answer| answer.unwrap().unwrap().unwrap().index);
    assert_eq!(indexes.collect::<Vec<_>>(), [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_is_dropped_closes_its_connection_so_that_the_next_never_gets_its_answer() {
    let mut fixture = fixture().await;
    let dropped = timeout(Duration::from_millis(50), send(&mut fixture.client, &[1]));
    let (dropped, ()) = tokio::join!(dropped, async { accept(&mut fixture.taken).await.end().await });
    assert!(dropped.is_err());

    let (answers, ()) = tokio::join!(send(&mut fixture.client, &[2]), async {
        accept(&mut fixture.taken).await.answer(1).await;
    });
    assert_eq!(answers, [Ok(Ok(Some(log_id(LogIndex::new(2)))))]);
}

/// An answer proves that this node led when the heartbeat was sent, so that of an earlier repeat must not count for the next.
#[tokio::test(start_paused = true)]
async fn a_heartbeat_is_repeated_until_it_is_answered_and_the_answers_to_repeats_are_passed_over() {
    let mut fixture = fixture().await;
    let mut client = fixture.net.networks(1).new_heartbeat_client(NodeId::new(2), &member(2)).await;
    let sending = async { [send(&mut client, &[1]).await, send(&mut client, &[2]).await] };
    let answering = async {
        let mut other_end = accept(&mut fixture.taken).await;
        for _ in 0..3 {
            assert_eq!(other_end.index_of_next().await, 1);
        }
        other_end.say(Ok(Some(log_id(LogIndex::new(1))))).await;
        assert_eq!(other_end.index_of_next().await, 2);
        for index in [1, 1, 2] {
            other_end.say(Ok(Some(log_id(LogIndex::new(index))))).await;
        }
        other_end
    };

    let (answers, _other_end) = tokio::join!(sending, answering);

    assert_eq!(answers, [1, 2].map(|index| vec![Ok(Ok(Some(log_id(LogIndex::new(index)))))]));
    assert_eq!(fixture.made(), 1);
}

#[tokio::test(start_paused = true)]
async fn after_a_conflict_or_a_higher_vote_the_next_stream_has_a_fresh_connection() {
    let mut fixture = fixture().await;
    let higher = Vote { leader_id: LeaderId { term: 7, voted_for: NodeId::new(3) }, committed: false };
    for (nth, refusal) in [
        AppendError::Conflict { log_id: log_id(LogIndex::new(1)), hint: None },
        AppendError::HigherVote(higher),
    ]
    .into_iter()
    .enumerate()
    {
        let sending = send(&mut fixture.client, &[1, 2]);
        let answering = async {
            let mut other_end = accept(&mut fixture.taken).await;
            other_end.index_of_next().await;
            other_end.say(Err(refusal.clone())).await;
            // The client closes the connection, because the answer to the second request would be useless.
            other_end.end().await;
        };
        let (answers, ()) = tokio::join!(sending, answering);
        assert_eq!(answers, [Ok(Err(refusal.clone()))]);
        assert_eq!(fixture.made(), nth + 1);
    }
}

/// If an answer is lost, the next answer must not be taken for it: the library treats an answered heartbeat as proof that this
/// node led when the heartbeat was sent.
#[tokio::test(start_paused = true)]
async fn an_out_of_sequence_response_is_an_error() {
    let mut fixture = fixture().await;
    let answering = async {
        let mut other_end = accept(&mut fixture.taken).await;
        assert_eq!(other_end.index_of_next().await, 1);
        assert_eq!(other_end.index_of_next().await, 2);
        other_end.answered += 1;
        other_end.say(Ok(Some(log_id(LogIndex::new(2))))).await;
        other_end.end().await;
    };
    let (answers, ()) = tokio::join!(send(&mut fixture.client, &[1, 2]), answering);
    assert!(matches!(&answers[..], [Err(RPCError::Network(_))]), "{answers:?}");
}

#[tokio::test(start_paused = true)]
async fn a_kept_connection_that_has_died_is_replaced_before_the_request_fails() {
    let mut fixture = fixture().await;
    let (_, ()) = tokio::join!(send(&mut fixture.client, &[1]), async {
        accept(&mut fixture.taken).await.answer(1).await;
    });
    let (answers, ()) = tokio::join!(send(&mut fixture.client, &[2]), async {
        accept(&mut fixture.taken).await.answer(1).await;
    });
    assert_eq!(answers, [Ok(Ok(Some(log_id(LogIndex::new(2)))))]);
    assert_eq!(fixture.made(), 2);
}

/// A request is retried on a fresh connection only once.
#[tokio::test(start_paused = true)]
async fn a_request_whose_fresh_connection_dies_too_fails() {
    let mut fixture = fixture().await;
    let (_, ()) = tokio::join!(send(&mut fixture.client, &[1]), async {
        accept(&mut fixture.taken).await.answer(1).await;
    });
    let (answers, ()) = tokio::join!(send(&mut fixture.client, &[2]), async {
        let mut fresh = accept(&mut fixture.taken).await;
        fresh.index_of_next().await;
    });
    assert!(matches!(&answers[..], [Err(RPCError::Network(_))]), "{answers:?}");
}

/// One lost answer must not hold the replication up, and a slow disk is no reason to give up.
#[tokio::test(start_paused = true)]
async fn a_member_that_owes_an_answer_for_a_second_is_given_up_and_for_300_ms_is_not() {
    let mut fixture = fixture().await;
    let begun = Instant::now();
    let sending = send(&mut fixture.client, &[1, 2]);
    let answering = async {
        let mut other_end = accept(&mut fixture.taken).await;
        other_end.index_of_next().await;
        sleep(Duration::from_millis(300)).await;
        other_end.say(Ok(Some(log_id(LogIndex::new(1))))).await;
        other_end.index_of_next().await;
        // The answer to the second is lost.
        other_end.end().await;
    };
    let (answers, ()) = tokio::join!(sending, answering);
    assert!(matches!(&answers[..], [Ok(Ok(_)), Err(RPCError::Timeout(_))]), "{answers:?}");
    let took = begun.elapsed();
    assert!(took >= Duration::from_millis(1_300) && took < Duration::from_millis(1_500), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_member_that_was_silent_about_an_entry_owes_it_until_it_has_acknowledged_it() {
    let mut fixture = fixture().await;
    let id = |index| log_id(LogIndex::new(index));
    let with_entry = |index| AppendEntriesRequest {
        entries: vec![Entry { log_id: id(index), payload: Payload::Blank }],
        ..request(LogIndex::new(index - 1))
    };
    let requests = stream::iter([with_entry(5), request(LogIndex::new(5)), with_entry(6), with_entry(7)]);
    let sending = fixture.client.stream_append(requests, option()).await.unwrap().count();

    tokio::join!(sending, async {
        let mut other_end = accept(&mut fixture.taken).await;
        other_end.answer(1).await;
        other_end.end().await;
    });

    let owes = |matched| fixture.overdue.is_owed_by(NodeId::new(2), Some(id(matched)));
    assert_eq!([5, 6].map(owes), [true, false]);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_can_t_be_reached_is_unreachable() {
    let net = Net::default();
    let mut client = net.networks(1).new_client(NodeId::new(2), &member(2)).await;
    let answers = send(&mut client, &[1]).await;
    assert!(matches!(&answers[..], [Err(RPCError::Unreachable(_))]), "{answers:?}");
}

#[tokio::test(start_paused = true)]
async fn a_refusal_ends_the_stream_with_its_text() {
    let mut fixture = fixture().await;
    let sending = send(&mut fixture.client, &[1]);
    let answering = async {
        let mut other_end = accept(&mut fixture.taken).await;
        other_end.index_of_next().await;
        other_end
            .frames
            .writer
            .send(&Frame::holding(REFUSED, &"node 1 speaks for node 3").unwrap())
            .await
            .unwrap();
    };
    let (answers, ()) = tokio::join!(sending, answering);
    let [Err(RPCError::Unreachable(error))] = &answers[..] else { panic!("{answers:?}") };
    assert!(error.to_string().contains("node 1 speaks for node 3"), "{error}");
}

/// An idle stream stays open while the other end closes the connection, and goes on with a fresh one.
#[tokio::test(start_paused = true)]
async fn a_connection_that_was_closed_for_idleness_costs_a_waiting_stream_nothing() {
    let mut fixture = fixture().await;
    let (requests, fed) = mpsc::unbounded_channel();
    let fed = Box::pin(stream::unfold(fed, |mut fed: mpsc::UnboundedReceiver<_>| async {
        Some((fed.recv().await?, fed))
    }));
    let mut answers = fixture.client.stream_append(fed, option()).await.unwrap();
    for index in 0..3 {
        requests.send(request(LogIndex::new(index))).unwrap();
        let (answer, ()) = tokio::join!(answers.next(), async {
            accept(&mut fixture.taken).await.answer(1).await;
        });
        assert_eq!(answer, Some(Ok(Ok(Some(log_id(LogIndex::new(index)))))));
        assert!(timeout(Duration::from_secs(100), answers.next()).await.is_err());
    }
}
