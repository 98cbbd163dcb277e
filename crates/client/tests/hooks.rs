//! What hooks are told. The conformance scenarios count their calls.

#![expect(clippy::disallowed_methods, reason = "the tests run on tokio's paused clock")]
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

use crate::fake::{A, Fake};
use kunci_client::{Error, LockHooks, Loss};
use std::sync::mpsc;
use std::time::Duration;
use tokio::time::sleep;

/// Notes each call, and then panics.
struct FaultyHooks(mpsc::Sender<String>);

impl FaultyHooks {
    fn note(&self, call: String) {
        self.0.send(call).unwrap();
        panic!("a faulty hook");
    }
}

impl LockHooks for FaultyHooks {
    fn on_acquire(&self, resource: &str, waited: Duration, error: Option<&Error>) {
        self.note(format!("{resource} waited {} s: {:?}", waited.as_secs(), error.map(Error::kind)));
    }

    fn on_release(&self, resource: &str, held: Duration) {
        self.note(format!("{resource} held {} s", held.as_secs()));
    }

    fn on_loss(&self, resource: &str, _: Loss) {
        self.note(format!("{resource} lost"));
    }
}

#[tokio::test(start_paused = true)]
async fn hooks_get_their_times_and_a_panic_in_one_harms_no_lock() {
    let (fake, (sender, calls)) = (Fake::three(), mpsc::channel());
    let client = fake.builder().hooks(FaultyHooks(sender)).connect([A]).await.unwrap();
    let lock = client.lock("r").acquire().await.unwrap();
    client.lock("r").wait(Duration::from_secs(2)).acquire().await.unwrap_err();
    sleep(Duration::from_secs(60)).await;
    lock.release().await.unwrap();

    let calls: Vec<_> = calls.try_iter().collect();
    assert_eq!(calls, ["r waited 0 s: None", "r waited 2 s: Some(TimedOut)", "r held 62 s"]);
}
