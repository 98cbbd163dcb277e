//! Starts a replica's background tasks, and fails the whole replica when one of them ends early.

use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The background tasks of one replica.
#[derive(Default)]
pub(crate) struct BackgroundTasks {
    /// Set once, when the replica fails.
    failed: watch::Sender<Option<String>>,
    /// Cancelled when the replica stops.
    pub(crate) stopped: CancellationToken,
}

impl BackgroundTasks {
    /// Starts a background task. If it ends before the replica stops, the replica fails.
    pub(crate) fn spawn(
        self: &Arc<Self>,
        task: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> JoinHandle<()> {
        let tasks = Arc::clone(self);
        kunci_process::spawn(async move {
            work.await;
            if !tasks.stopped.is_cancelled() {
                tasks.fail(format!("{task} has ended by itself"));
            }
        })
    }

    /// Fails the replica with the reason that `failure` gives, unless it has stopped before.
    pub(crate) fn fail_on(self: &Arc<Self>, failure: impl Future<Output = String> + Send + 'static) {
        let tasks = Arc::clone(self);
        kunci_process::spawn(async move {
            if let Some(why) = tasks.stopped.run_until_cancelled(failure).await {
                tasks.fail(why);
            }
        });
    }

    /// Marks the replica as failed. The first reason counts.
    pub(crate) fn fail(&self, why: String) {
        self.failed.send_if_modified(|failed| {
            let is_first = failed.is_none();
            failed.get_or_insert(why);
            is_first
        });
    }

    /// Waits until the replica has failed, and returns the reason.
    pub(crate) async fn failed(&self) -> String {
        let mut failed = self.failed.subscribe();
        // The sender lives in `self`.
        failed.wait_for(Option::is_some).await.ok().and_then(|why| why.clone()).unwrap_or_default()
    }
}
