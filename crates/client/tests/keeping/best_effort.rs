//! A cluster without a quorum gives locks only to a client that accepts this.

use crate::fake::{A, Fake};
use kunci_api::wire::native::Request;
use kunci_client::{Certainty, Code, Retry};

fn become_best_effort(fake: &Fake) {
    fake.fixture().replication_mode = Some("priority".to_owned());
}

#[tokio::test(start_paused = true)]
async fn no_acquire_is_sent_to_a_best_effort_node_unless_the_client_opts_in() {
    let fake = Fake::three();
    become_best_effort(&fake);
    let client = fake.client().await;

    let lock = || client.lock("r");
    for refused in [lock().acquire().await, lock().try_acquire().await, client.election("r").campaign().await]
    {
        let error = refused.unwrap_err();
        let answers = (error.code(), error.certainty(), error.retry());
        assert_eq!(answers, (Some(Code::BestEffort), Certainty::NotApplied, Retry::Never));
        assert!(error.to_string().ends_with("set ClientBuilder::best_effort(true)"), "{error}");
    }
    client.status("r").await.unwrap();
    assert!(fake.fixture().seen.iter().all(|seen| matches!(seen.request, Request::Status { .. })));

    let accepting = fake.builder().best_effort(true).connect([A]).await.unwrap();
    accepting.lock("r").acquire().await.unwrap().release().await.unwrap();
}
