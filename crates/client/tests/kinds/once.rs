//! Jobs that run once.

use super::{node, over_both, s};
use kunci_client::blocking::BlockingClient;
use kunci_client::{Code, Error, HeldLock};

async fn must_not_run(_: &HeldLock) -> Result<(), Error> {
    unreachable!("the job has run")
}

#[test]
fn the_job_of_a_dead_holder_is_busy_and_not_done() {
    over_both(async |client| {
        client.lock("r").ttl(s(1)).lock_delay(s(600)).acquire().await.unwrap().leave();
        let job = client.lock("r").once(s(600));
        assert_eq!(job.run(must_not_run).await.unwrap(), None);

        let job = job.fail_if_busy();
        while job.run(must_not_run).await.unwrap_err().code() == Some(Code::Held) {
            kunci_process::sleep(s(1) / 10).await;
        }
        assert_eq!(job.run(must_not_run).await.unwrap_err().code(), Some(Code::LockDelay));
    });
}

#[test]
fn a_thread_runs_a_job_once_and_may_use_its_client_in_it() {
    node::run_beside(|address| {
        let client = BlockingClient::connect([address])?;
        let job = client.lock("r").once(s(600));
        assert!(client.run_once(&job, |_| client.status("r"))?.is_some());
        assert!(client.run_once(&job, |_| client.status("r"))?.is_none());
        Ok(())
    });
}
