//! Jobs. The conformance scenarios have the rules that all libraries share.

use super::{node, over_both, s};
use kunci_client::blocking::BlockingClient;
use kunci_client::{Code, Error, HeldLock};
use std::process::Command;

async fn must_not_run(_: &HeldLock) -> Result<(), Error> {
    unreachable!("the job has run")
}

#[test]
fn the_job_of_a_dead_holder_is_busy_and_not_done() {
    over_both(async |client| {
        client.lock("r").ttl(s(1)).lock_delay(s(600)).acquire().await.unwrap().leave();
        let job = client.lock("r").once(s(600)).fail_if_busy();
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
        let job = client.lock("r").every(s(600)).retry_after(s(0));
        assert!(client.run_once(&job, |_| client.status("")).is_err());
        assert!(client.run_once(&job, |_| client.status("r"))?.is_some());
        assert!(client.run_once(&job, |_| client.status("r"))?.is_none());
        Ok(())
    });
}

#[test]
#[expect(clippy::exit, reason = "the exit is what is tested")]
fn an_exit_inside_a_job_warns_that_it_is_not_recorded() {
    const ADDRESS: &str = "EXITING_JOB_ADDRESS";
    if let Ok(address) = std::env::var(ADDRESS) {
        let client = BlockingClient::connect([address]).unwrap();
        client.run_once(&client.lock("returns").every(s(600)), |_| Ok::<_, Error>(())).unwrap();
        let exit = |_: &HeldLock| -> Result<(), Error> { std::process::exit(0) };
        client.run_once(&client.lock("exits").every(s(600)), exit).unwrap();
    }
    node::run_beside(|address| {
        let mut again = Command::new(std::env::current_exe()?);
        let ran =
            again.args(["--exact", std::thread::current().name().unwrap()]).env(ADDRESS, address).output()?;
        let said = String::from_utf8(ran.stderr)?;
        assert!(said.contains("inside the job exits, so the job isn't recorded"), "{said}");
        assert_eq!((ran.status.code(), said.lines().count()), (Some(0), 1), "{said}");
        Ok(())
    });
}
