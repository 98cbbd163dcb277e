//! While work may go on, its lease isn't released and its holder hears of a loss, with and without a session.

use super::{HANG, TTL, builder, is_held, keep_once, node, take, until};
use futures::FutureExt as _;
use kunci_client::blocking::BlockingClient;
use kunci_client::unstable::MovableClock;
use kunci_client::unstable::wire::Calls;
use kunci_client::{Client, Code, Error, ErrorKind, HeldLock, Loss, State, Status};
use serde_json::json;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

/// A runtime whose tasks run only inside `block_on`.
fn own_runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

#[test]
fn a_runtime_that_ends_right_after_the_grant_tells_the_holder_and_releases_nothing() {
    node::run_beside(|address| {
        let observer = BlockingClient::connect([&address])?;
        for (name, has_sessions) in [("single", false), ("joined", true)] {
            let runtime = own_runtime();
            let client = runtime
                .block_on(builder().on_callers_runtime().sessions(has_sessions).connect([&address]))?;
            let lock = runtime.block_on(take(&client, name));
            let (token, mut states) = (lock.lost_token(), lock.states());

            drop(runtime);

            assert_eq!(lock.lost().now_or_never(), Some(Loss::ClientGone));
            assert_eq!(states.next().now_or_never(), Some(Some(State::Lost)));
            assert!(token.is_cancelled());
            assert!(matches!(observer.status(name)?, Status::Held { .. }));
        }
        Ok(())
    });
}

/// Panics at the first warning, as `eprintln!` does when its pipe is closed.
#[derive(Default)]
struct BrokenLog {
    has_panicked: AtomicBool,
}

impl Subscriber for BrokenLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN && metadata.target().starts_with("kunci_client::keeper")
    }
    fn event(&self, _: &Event<'_>) {
        assert!(self.has_panicked.swap(true, Ordering::Relaxed), "the log is broken");
    }
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[test]
fn a_keeper_that_panics_between_two_losses_tells_both_holders() {
    // With only one subscriber in the process, another test's thread could turn the warning off for all threads.
    let _second = Dispatch::new(NoSubscriber::new());
    node::run_beside(|address| {
        for (names, has_sessions) in [(["a", "b"], false), (["c", "d"], true)] {
            let _log = tracing::subscriber::set_default(BrokenLog::default());
            own_runtime().block_on(async {
                let clock = MovableClock::default();
                let options = builder().on_callers_runtime().sessions(has_sessions).clock(clock.clone());
                let client = options.connect([&address]).await.unwrap();
                let locks = [take(&client, names[0]).await, take(&client, names[1]).await];
                keep_once(&clock, &locks[1]).await;

                clock.advance(TTL);

                for lock in &locks {
                    assert_eq!(timeout(HANG, lock.lost()).await, Ok(Loss::Deadline));
                }
            });
        }
        Ok(())
    });
}

#[test]
fn a_body_that_is_stopped_at_the_deadline_leaves_its_lease_to_expire() {
    node::run(async |address| {
        for (names, has_sessions) in [(["a", "b"], false), (["c", "d"], true)] {
            let clock = MovableClock::default();
            let client = builder().sessions(has_sessions).clock(clock.clone()).connect([&address]).await?;
            let body = async |_: &HeldLock| {
                clock.advance(TTL);
                std::future::pending::<Result<(), Error>>().await
            };

            let plain = client.lock(names[0]).ttl(TTL).with(body).await.unwrap_err();
            let once = client.lock(names[1]).ttl(TTL).once(TTL).run(body).await.unwrap_err();
            client.close().await;

            assert_eq!([plain.kind(), once.kind()], [&ErrorKind::Lost(Loss::Deadline); 2]);
            assert_eq!([is_held(&client, names[0]).await, is_held(&client, names[1]).await], [true; 2]);
        }
        Ok(())
    });
}

#[test]
fn close_does_not_release_a_lock_that_has_reached_its_hold_limit() {
    node::run(async |address| {
        let clock = MovableClock::default();
        let client = builder().clock(clock.clone()).connect([address]).await?;
        // This lock has the default limit, and keeps the session in use.
        let other = take(&client, "q").await;
        let calls = Calls::of(&client);
        let before = serde_json::to_value(calls.cluster().policy().await?)?;
        let limits = json!({ "ttlMsMax": TTL.as_millis() / 2, "totalHoldMsMax": TTL.as_millis() / 2 });
        let change = json!({ "replaces": before["policyRevision"], "policy": limits });
        calls.change_policy(&serde_json::from_value(change)?).await?;
        let lock = take(&client, "r").await;
        assert_eq!(lock.until_final().await, Ok(()));
        clock.advance(TTL * 3 / 5);
        assert_eq!(lock.lost().await, Loss::HoldLimit);

        other.release().await?;
        client.close().await;

        assert!(is_held(&client, "r").await);
        Ok(())
    });
}

#[test]
fn a_lock_that_was_left_before_close_expires_with_its_lock_delay() {
    node::run(async |address| {
        let (observer, ways) = (Client::connect([&address]).await?, [("single", false), ("joined", true)]);
        for (name, has_sessions) in ways {
            let client = builder().sessions(has_sessions).connect([&address]).await?;
            client.lock(name).ttl(Duration::from_secs(3)).lock_delay(TTL / 2).acquire().await?.leave();
            client.close().await;
        }
        for (name, _) in ways {
            until("the lease ends", async || !is_held(&observer, name).await).await;
            assert_eq!(observer.lock(name).try_acquire().await.unwrap_err().code(), Some(Code::LockDelay));
        }
        Ok(())
    });
}
