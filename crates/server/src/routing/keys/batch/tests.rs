//! Tests of a follower's batches, against leaders with scripted routes.

use super::*;
use crate::http::HttpLimits;
use crate::routing::incoming;
use axum::Router;
use axum::routing::post;
use futures::future::join_all;
use kunci_core::key::KeyReply;
use kunci_replica::{CallsFrom, Member};
use kunci_types::{ReplicationMode, SessionId};
use std::time::Duration;

const LEADER: NodeId = NodeId::new(1);

/// A follower whose link leads to these routes.
async fn follower_of(routes: Router) -> Routing {
    let new = || Routing::new(HttpLimits::default().of_routing(), Member::default(), ReplicationMode::Quorum);
    let (follower, (here, there)) = (new(), tokio::io::duplex(64 << 10));
    tokio::spawn(incoming::serve(
        CallsFrom { node_id: Some(NodeId::new(2)), stream: Box::new(there) },
        new(),
        routes,
    ));
    let first_call = single::post("http://leader/", Bytes::new());
    follower.link.call(LEADER, first_call, async { Ok(Box::new(here) as _) }, end()).await.unwrap();
    follower
}

fn end() -> Instant {
    kunci_process::now() + Duration::from_secs(60)
}

/// Forwards a request about this session, and returns the revision of its answer.
async fn ask(follower: &Routing, session: u64) -> Option<u64> {
    ask_as(follower, session, &CallSource::default(), RequestSize::Small).await
}

async fn ask_as(follower: &Routing, session: u64, from: &CallSource, size: RequestSize) -> Option<u64> {
    revision_of(follower, &KeyRequest::KeepAlive(SessionId::new(session).unwrap()), from, size).await
}

async fn revision_of(
    follower: &Routing,
    request: &KeyRequest,
    from: &CallSource,
    size: RequestSize,
) -> Option<u64> {
    match forward(follower, (LEADER, end()), request, from, size, &CallerTurn::default()).await {
        Forwarded::Answered(answer) => Some(answer.unwrap().revision.get()),
        Forwarded::Lost => None,
        Forwarded::NotSent => panic!("not sent"),
    }
}

/// An answer whose revision is the request's session.
fn echo(request: &[u8]) -> Vec<u8> {
    let Ok(KeyRequest::KeepAlive(session)) = KeyRequest::decode(request) else { panic!("another request") };
    [&session.get().to_be_bytes()[..], &KeyReply::UnknownSession.encode()].concat()
}

#[tokio::test]
async fn a_leader_that_knows_no_batches_gets_the_requests_one_by_one() {
    let follower =
        follower_of(Router::new().route(single::PATH, post(async |body: Bytes| echo(&body)))).await;

    let answers = join_all([5, 6, 7].map(|session| ask(&follower, session))).await;

    assert_eq!(answers, [Some(5), Some(6), Some(7)]);
}

/// The leader answers the third request and then the first, a byte at a time, and ends its response without the second.
#[tokio::test]
async fn each_answer_finds_its_request_and_a_request_without_one_is_lost() {
    let leader = async |body: Bytes| {
        let requests: Vec<BatchedRequest<'_>> = postcard::from_bytes(&body).unwrap();
        let bytes = [2, 0].into_iter().flat_map(|number| {
            let answer = echo(requests[number].request);
            postcard::to_allocvec(&BatchedAnswer { number, is_problem: false, answer: &answer }).unwrap()
        });
        let pieces: Vec<_> = bytes.map(|byte| Ok::<_, Infallible>(vec![byte])).collect();
        Body::from_stream(futures::stream::iter(pieces))
    };
    let follower = follower_of(Router::new().route(PATH, post(leader))).await;

    let answers = join_all([5, 6, 7].map(|session| ask(&follower, session))).await;

    assert_eq!(answers, [Some(5), None, Some(7)]);
}

/// The leader gives all requests of a batch the answer to its first.
#[tokio::test]
async fn only_small_requests_share_a_batch_with_those_of_other_callers() {
    let leader = async |body: Bytes| {
        let requests: Vec<BatchedRequest<'_>> = postcard::from_bytes(&body).unwrap();
        let answer = &echo(requests[0].request);
        let encoded =
            |number| postcard::to_allocvec(&BatchedAnswer { number, is_problem: false, answer }).unwrap();
        (0..requests.len()).flat_map(encoded).collect::<Vec<u8>>()
    };
    let follower = follower_of(Router::new().route(PATH, post(leader))).await;
    let [a, b] = ["identity dns:a", "identity dns:b"].map(|text| CallSource {
        credentials: credentials::of_texts([text].into_iter()),
        ..CallSource::default()
    });
    let (small, medium) = (RequestSize::Small, RequestSize::Medium);
    let asked =
        [(1, &a, medium), (2, &b, small), (3, &b, medium), (4, &a, small), (5, &a, medium), (6, &b, medium)];

    let firsts = join_all(asked.map(|(session, from, size)| ask_as(&follower, session, from, size))).await;

    assert_eq!(firsts, [1, 2, 3, 2, 1, 3].map(Some));
}

/// The leader answers each request with the revision 2 if its batch has a delay, and otherwise with 1.
#[tokio::test]
async fn a_write_that_may_be_late_does_not_share_the_delay_of_others() {
    let leader = async |from: CallSource, body: Bytes| {
        let count = postcard::from_bytes::<Vec<BatchedRequest<'_>>>(&body).unwrap().len();
        let revision = SessionId::new(1 + u64::from(from.delay.is_some())).unwrap();
        let answer = &echo(&KeyRequest::KeepAlive(revision).encode());
        let encoded =
            |number| postcard::to_allocvec(&BatchedAnswer { number, is_problem: false, answer }).unwrap();
        (0..count).flat_map(encoded).collect::<Vec<u8>>()
    };
    let follower = follower_of(Router::new().route(PATH, post(leader))).await;
    let exempt = CallSource::default();
    let checked =
        CallSource { delay: Some(follower.stalls.delay_after(|| Duration::ZERO)), ..exempt.clone() };
    let write = KeyRequest::EndSession(SessionId::new(1).unwrap());

    let sources = [&checked, &exempt, &checked, &exempt];
    let revisions =
        join_all(sources.map(|from| revision_of(&follower, &write, from, RequestSize::Small))).await;

    assert_eq!(revisions, [2, 1, 2, 1].map(Some));
}
