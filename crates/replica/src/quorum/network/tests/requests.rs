//! Tests single requests over the persistent connection to a member, against a scripted other end.

use super::super::client::{PeerNetworks, PeerRequestError, PeerRequests};
use super::super::frames::{PRE_VOTE, REFUSED, REPORT, VOTE, untag};
use super::super::messages::Candidacy;
use super::net::{Net, SILENT_MAX, address, member};
use crate::members::member_report::{MemberReport, MemberReports};
use crate::raft_types::encoding::Encoded;
use crate::raft_types::{TypeConfig, Vote};
use kunci_transport::{EndpointGuard, Frame, Frames, Incoming, Purpose};
use kunci_types::NodeId;
use openraft::errors::RPCError;
use openraft::impls::leader_id_std::LeaderId;
use openraft::network::{NetVote, RPCOption, RaftNetworkFactory};
use openraft::raft::{VoteRequest, VoteResponse};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

struct Fixture {
    net: Net,
    peer_requests: PeerRequests,
    taken: mpsc::Receiver<Incoming>,
    _endpoint: EndpointGuard,
}

/// Node 1 sends the requests, and the test answers them as node 2.
fn fixture() -> Fixture {
    let net = Net::default();
    let (taken, endpoint) = net.scripted(2);
    let peer_requests = PeerRequests::new(net.dialer(1));
    Fixture { net, peer_requests, taken, _endpoint: endpoint }
}

fn made(net: &Net) -> usize {
    net.route(NodeId::new(1), NodeId::new(2)).made.load(Relaxed)
}

async fn accept(taken: &mut mpsc::Receiver<Incoming>) -> Frames {
    let incoming = taken.recv().await.unwrap();
    assert_eq!((incoming.from, incoming.purpose), (NodeId::new(1), Purpose::Ask));
    incoming.connection.into_frames()
}

async fn question(other_end: &mut Frames) -> (u64, Frame) {
    untag(&other_end.reader.read(1 << 20).await.unwrap().unwrap()).unwrap()
}

async fn say<T: serde::Serialize>(other_end: &mut Frames, kind: u8, tag: u64, answer: &T) {
    other_end.writer.send(&Frame::holding(kind, &(tag, answer)).unwrap()).await.unwrap();
}

fn vote() -> Vote {
    Vote { leader_id: LeaderId { term: 4, voted_for: NodeId::new(1) }, committed: false }
}

fn vote_request() -> VoteRequest<TypeConfig> {
    VoteRequest::new(vote(), None)
}

fn granted() -> VoteResponse<TypeConfig> {
    VoteResponse::new(vote(), None, true)
}

fn reports(leader: NodeId) -> MemberReports {
    MemberReports { leader: Some(leader), ..MemberReports::default() }
}

async fn report(peer_requests: &PeerRequests, within_ms: u64) -> Result<MemberReports, PeerRequestError> {
    peer_requests
        .report(NodeId::new(2), &address(2), &MemberReport::default(), Duration::from_millis(within_ms))
        .await
}

/// The library makes a new client for every round of votes; each kind of question has its own answer.
#[tokio::test(start_paused = true)]
async fn votes_of_many_clients_and_pulses_share_one_connection() {
    let mut fixture = fixture();
    let answering = async {
        let mut other_end = accept(&mut fixture.taken).await;
        for _ in 0..10 {
            let (tag, frame) = question(&mut other_end).await;
            assert_eq!(
                (frame.kind, frame.value::<Candidacy>().unwrap().into_request(None)),
                (PRE_VOTE, vote_request())
            );
            say(&mut other_end, PRE_VOTE, tag, &Encoded(granted())).await;
            let (tag, frame) = question(&mut other_end).await;
            assert_eq!(frame.kind, VOTE);
            say(&mut other_end, VOTE, tag, &Encoded(granted())).await;
            let (tag, frame) = question(&mut other_end).await;
            assert_eq!(frame.kind, REPORT);
            say(&mut other_end, REPORT, tag, &reports(NodeId::new(1))).await;
        }
    };
    let asking = async {
        let mut networks =
            PeerNetworks::new(fixture.net.dialer(1), fixture.peer_requests.clone(), SILENT_MAX);
        let option = || RPCOption::new(Duration::from_millis(200));
        for _ in 0..10 {
            let mut client = networks.new_client(NodeId::new(2), &member(2)).await;
            assert_eq!(client.pre_vote(vote_request(), option()).await, Ok(granted()));
            assert_eq!(client.vote(vote_request(), option()).await, Ok(granted()));
            assert_eq!(report(&fixture.peer_requests, 500).await.unwrap(), reports(NodeId::new(1)));
        }
    };
    tokio::join!(asking, answering);
    assert_eq!(made(&fixture.net), 1);
}

/// A missing answer must not count as a vote.
#[tokio::test(start_paused = true)]
async fn a_pre_vote_without_an_answer_is_an_error_and_not_a_grant() {
    let mut fixture = fixture();
    let mut client = PeerNetworks::new(fixture.net.dialer(1), fixture.peer_requests.clone(), SILENT_MAX)
        .new_client(NodeId::new(2), &member(2))
        .await;
    let begun = Instant::now();
    let asking = client.pre_vote(vote_request(), RPCOption::new(Duration::from_millis(200)));
    let (answer, _other_end) = tokio::join!(asking, accept(&mut fixture.taken));
    assert!(matches!(answer, Err(RPCError::Timeout(_))), "{answer:?}");
    assert_eq!(begun.elapsed(), Duration::from_millis(150));
}

#[tokio::test(start_paused = true)]
async fn a_question_overtakes_one_that_is_answered_slowly() {
    let mut fixture = fixture();
    let slow = report(&fixture.peer_requests, 1_000);
    let fast = async {
        sleep(Duration::from_millis(10)).await;
        report(&fixture.peer_requests, 50).await
    };
    let answering = async {
        let mut other_end = accept(&mut fixture.taken).await;
        let (first, _) = question(&mut other_end).await;
        let (second, _) = question(&mut other_end).await;
        say(&mut other_end, REPORT, second, &reports(NodeId::new(2))).await;
        sleep(Duration::from_millis(500)).await;
        say(&mut other_end, REPORT, first, &reports(NodeId::new(1))).await;
        other_end
    };
    let (slow, fast, _) = tokio::join!(slow, fast, answering);
    assert_eq!((slow.unwrap(), fast.unwrap()), (reports(NodeId::new(1)), reports(NodeId::new(2))));
}

/// The connection may be losing all bytes, so the next request must use a new one.
#[tokio::test(start_paused = true)]
async fn a_question_whose_time_is_over_takes_its_connection_out_of_use_but_harms_no_other_on_it() {
    let mut fixture = fixture();
    let answering = async {
        let mut old = accept(&mut fixture.taken).await;
        let (long_wait, _) = question(&mut old).await;
        question(&mut old).await;
        let mut fresh = accept(&mut fixture.taken).await;
        let (third, _) = question(&mut fresh).await;
        say(&mut fresh, REPORT, third, &reports(NodeId::new(3))).await;
        say(&mut old, REPORT, long_wait, &reports(NodeId::new(1))).await;
        // The old connection is closed once no request waits on it.
        assert!(old.reader.read(1 << 20).await.unwrap_or(None).is_none());
        fresh
    };
    let long_wait = report(&fixture.peer_requests, 1_000);
    let others = async {
        sleep(Duration::from_millis(10)).await;
        assert!(matches!(report(&fixture.peer_requests, 100).await, Err(PeerRequestError::Slow { .. })));
        report(&fixture.peer_requests, 100).await
    };
    let (long_wait, third, _) = tokio::join!(long_wait, others, answering);
    assert_eq!((long_wait.unwrap(), third.unwrap()), (reports(NodeId::new(1)), reports(NodeId::new(3))));
}

#[tokio::test(start_paused = true)]
async fn a_member_that_doesn_t_answer_holds_up_no_question_to_another() {
    let mut fixture = fixture();
    let (mut third, _endpoint) = fixture.net.scripted(3);
    let begun = Instant::now();
    let to_third = async {
        let asked = fixture
            .peer_requests
            .report(NodeId::new(3), &address(3), &MemberReport::default(), Duration::from_millis(100))
            .await;
        (asked, begun.elapsed())
    };
    let answering = async {
        let mut other_end = accept(&mut third).await;
        let (tag, _) = question(&mut other_end).await;
        say(&mut other_end, REPORT, tag, &reports(NodeId::new(3))).await;
        other_end
    };
    fixture.net.part(1, 2);
    let (silent, (asked, took), _) = tokio::join!(report(&fixture.peer_requests, 1_000), to_third, answering);
    assert!(silent.is_err());
    assert_eq!(asked.unwrap(), reports(NodeId::new(3)));
    assert!(took < Duration::from_millis(50), "{took:?}");
    assert!(fixture.taken.try_recv().is_err());
}

#[tokio::test(start_paused = true)]
async fn a_kept_connection_that_has_died_is_replaced_before_the_question_fails() {
    let mut fixture = fixture();
    for expected in 1..=3 {
        let answering = async {
            let mut other_end = accept(&mut fixture.taken).await;
            let (tag, _) = question(&mut other_end).await;
            say(&mut other_end, REPORT, tag, &reports(NodeId::new(expected))).await;
        };
        let (asked, ()) = tokio::join!(report(&fixture.peer_requests, 500), answering);
        assert_eq!(asked.unwrap(), reports(NodeId::new(expected)));
    }
    assert_eq!(made(&fixture.net), 3);
}

#[tokio::test(start_paused = true)]
async fn a_member_behind_a_cut_is_asked_again_as_soon_as_the_cut_heals() {
    let mut fixture = fixture();
    fixture.net.part(1, 2);
    assert!(matches!(report(&fixture.peer_requests, 150).await, Err(PeerRequestError::Slow { .. })));
    fixture.net.join(1, 2);
    let answering = async {
        let mut other_end = accept(&mut fixture.taken).await;
        let (tag, _) = question(&mut other_end).await;
        say(&mut other_end, REPORT, tag, &reports(NodeId::new(1))).await;
    };
    let (asked, ()) = tokio::join!(report(&fixture.peer_requests, 150), answering);
    assert_eq!(asked.unwrap(), reports(NodeId::new(1)));
}

#[tokio::test(start_paused = true)]
async fn a_refusal_comes_with_its_text() {
    let mut fixture = fixture();
    let answering = async {
        let mut other_end = accept(&mut fixture.taken).await;
        let (tag, _) = question(&mut other_end).await;
        say(&mut other_end, REFUSED, tag, &"node 1 is no member any more").await;
    };
    let (asked, ()) = tokio::join!(report(&fixture.peer_requests, 500), answering);
    let Err(PeerRequestError::Refused { text }) = asked else { panic!("{asked:?}") };
    assert_eq!(text, "node 1 is no member any more");
}
