//! Jobs that run once.

use super::{node, over_both, s};
use kunci_client::blocking::BlockingClient;
use kunci_client::{Code, Error, ErrorKind, HeldLock};

const DAY: u64 = 24 * 3_600;

async fn succeeds(_: &HeldLock) -> Result<(), Error> {
    Ok(())
}

async fn must_not_run(_: &HeldLock) -> Result<(), Error> {
    unreachable!("the job has run")
}

#[test]
fn a_monthly_job_runs_again_only_after_a_failure() {
    over_both(async |client| {
        let job = client.lock("r").once(s(31 * DAY)).fail_if_busy();
        let failed = job.run(async |_| Err::<(), Box<dyn std::error::Error>>("no paper".into())).await;
        assert_eq!(failed.unwrap_err().to_string(), "no paper");

        assert_eq!(job.run(succeeds).await.unwrap(), Some(()));
        assert_eq!(job.run(must_not_run).await.unwrap(), None);
    });
}

#[test]
fn a_time_beyond_the_policy_is_refused_before_the_job() {
    over_both(async |client| {
        let refused = client.lock("r").once(s(35 * DAY + 1)).run(must_not_run).await.unwrap_err();

        assert_eq!((refused.kind(), refused.code()), (&ErrorKind::Invalid, Some(Code::OutOfPolicy)));
        assert!(refused.to_string().contains("raise closeMsMax"), "{refused}");
    });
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
