//! The log's writer runs the task that waits for a sync (decision 49). A test of its own, since that is a setting of the process.

use kunci_replica::log_store::{LogOptions, LogStore};

#[tokio::test(flavor = "multi_thread")]
async fn a_task_goes_on_where_its_sync_ended_and_may_close_the_log_there() {
    if !kunci_harness::is_in_own_process() {
        return;
    }
    kunci_process::poll_tasks_inline(&tokio::runtime::Handle::current());
    let folder = tempfile::tempdir().unwrap();
    let (log, _) = LogStore::open(folder.path(), &LogOptions::default()).await.unwrap();

    let task = kunci_process::spawn(async move {
        // The writer may answer before the task waits, or be interrupted by the system.
        for _ in 0..100_000 {
            log.sync().await.unwrap();
            if std::thread::current().name() == Some("log-writer") {
                drop(log);
                return true;
            }
        }
        false
    });

    let ended = kunci_process::timeout(std::time::Duration::from_secs(60), task).await;
    assert!(ended.expect("the writer doesn't wait for itself").unwrap(), "it never ran on the writer");
}
