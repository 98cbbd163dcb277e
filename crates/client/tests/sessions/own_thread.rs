//! The library's own thread: what a program does to its runtime harms no lock.

use super::{TTL, both_protocols, builder, is_held, node, take};
use kunci_client::unstable::MovableClock;
use std::time::Duration;
use tokio::runtime::Builder;

#[test]
fn a_lock_is_renewed_while_the_program_blocks_its_runtime_and_after_that_has_ended() {
    node::run_beside(|address| {
        for (endpoint, resource) in both_protocols(&address).into_iter().zip(["native", "http"]) {
            let (runtime, clock) =
                (Builder::new_current_thread().enable_all().build()?, MovableClock::default());
            let client =
                runtime.block_on(builder().sessions(false).clock(clock.clone()).connect([endpoint]))?;
            let lock = runtime.block_on(take(&client, resource));
            let block_until_renewed = || {
                clock.advance(TTL * 2 / 5);
                kunci_harness::until("a renewal is answered", || lock.remaining() > TTL * 4 / 5);
            };

            runtime.block_on(async { block_until_renewed() });
            drop(runtime);
            block_until_renewed();
        }
        Ok(())
    });
}

/// A paused clock leaps to the next timer whenever the runtime waits for the network.
#[test]
fn every_kind_of_call_works_while_tokio_s_clock_is_paused() {
    node::run_beside(|address| {
        Builder::new_current_thread().enable_all().start_paused(true).build()?.block_on(async {
            let began_at = tokio::time::Instant::now();
            for (endpoint, job) in both_protocols(&address).into_iter().zip(["native", "http"]) {
                let client = builder().connect([endpoint]).await?;
                let mut events = client.watch("r").await?;
                let lock = client.lock("r").ttl(TTL).wait(TTL).acquire().await?;
                assert_eq!(events.next().await?.kind, "granted");
                assert!(is_held(&client, "r").await);
                assert_eq!(client.list("r").await?.len(), 1);
                lock.release().await?;
                let once = client.lock(job).ttl(TTL).once(TTL / 2);
                assert_eq!(once.run(async |_| Ok::<_, kunci_client::Error>(())).await?, Some(()));
                client.close().await;
            }
            assert_eq!(
                began_at.elapsed(),
                Duration::ZERO,
                "a timer of the library runs on the program's clock"
            );
            Ok(())
        })
    });
}
