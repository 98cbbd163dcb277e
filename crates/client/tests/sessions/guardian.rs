//! Clients under a guardian. Each test is the guardian, and runs itself again as the guarded child.

use super::*;
use kunci_client::ErrorKind;
use kunci_client::unstable::guard;
use kunci_types::SessionSecret;
use std::process::Command;

const GUARD: SessionSecret = SessionSecret::from_bytes([7; 16]);
/// Has the node's address in the child.
const NODE: &str = "KUNCI_TEST_NODE";

/// Runs `child` in a child process that has `value` in the guard's variable. Then runs `afterwards` in this process.
fn guarded(
    value: impl FnOnce() -> String,
    child: impl AsyncFnOnce(String),
    afterwards: impl AsyncFnOnce(String),
) {
    if let Ok(address) = std::env::var(NODE) {
        return tokio::runtime::Runtime::new().unwrap().block_on(child(address));
    }
    // The name of a closure's type has the path of the test that defines it.
    let test =
        std::any::type_name_of_val(&child).split_once("::").unwrap().1.trim_end_matches("::{{closure}}");
    node::run(async |address| {
        let mut command = Command::new(std::env::current_exe()?);
        let output =
            command.args(["--exact", test]).env(NODE, &address).env(guard::VARIABLE, value()).output()?;
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && text.contains("1 passed"), "{text}");
        afterwards(address).await;
        Ok(())
    });
}

fn own_value() -> String {
    guard::value(&GUARD).unwrap()
}

#[test]
fn sessions_are_on_under_a_guardian_unless_they_are_turned_off() {
    let child = async |address: String| {
        std::mem::forget(take(&Client::connect([&address]).await.unwrap(), "r").await);
        std::mem::forget(
            take(&Client::builder().sessions(false).connect([&address]).await.unwrap(), "q").await,
        );
    };
    guarded(own_value, child, async |address| {
        for (endpoint, count) in both_protocols(&address).into_iter().zip([1, 0]) {
            let client = Client::connect([endpoint]).await.unwrap();
            assert_eq!(Calls::of(&client).end_guarded(&GUARD).await.unwrap().sessions, count);
            assert_eq!((is_held(&client, "r").await, is_held(&client, "q").await), (false, true));
        }
    });
}

#[test]
fn a_copied_variable_is_no_guardian() {
    // The process id is that of an ancestor, but the start time is that of another process.
    let copied = || own_value().replacen('.', ".1", 1);
    let child = async |address: String| {
        let (plain, client) =
            (Client::connect([&address]).await.unwrap(), builder().connect([&address]).await.unwrap());
        let _locks = [take(&plain, "r").await, take(&client, "q").await];
        let guards: Vec<_> = sessions(&client).await.iter().map(|session| session.guarded).collect();
        assert_eq!(guards, [false]);
    };
    guarded(copied, child, async |_| {});
}

#[test]
fn an_unrenewed_grant_has_a_session_of_its_own_which_a_repeat_finds() {
    let child = async |address: String| {
        let client = Client::connect([&address]).await.unwrap();
        let calls = Calls::of(&client);
        let first = calls.try_grant(client.lock("r").ttl(TTL)).await.unwrap();
        let again = calls.try_grant(client.lock("r").ttl(TTL).request_id(&first.request_id)).await.unwrap();
        assert!(again.repeated && again.lease_id == first.lease_id);
        let refused = calls.try_grant(client.lock("r").ttl(TTL)).await.unwrap_err();
        assert!(matches!(refused.kind(), ErrorKind::Held { .. }), "{refused}");
        calls.grant(client.lock("q")).await.unwrap();
        client.close().await;
    };
    guarded(own_value, child, async |address| {
        let client = Client::connect([address]).await.unwrap();
        let calls = Calls::of(&client);
        let mut ttls: Vec<_> = sessions(&client).await.iter().map(|session| session.ttl_ms).collect();
        ttls.sort_unstable();
        assert_eq!(ttls, [calls.cluster().policy().await.unwrap().policy.ttl_ms_default, 900_000]);
        assert_eq!(calls.end_guarded(&GUARD).await.unwrap().sessions, 2);
        assert!(!is_held(&client, "r").await && !is_held(&client, "q").await);
    });
}

#[test]
fn an_unrenewed_grant_may_wait_longer_than_its_ttl_and_then_has_all_of_it() {
    let child = async |address: String| {
        let other = Client::builder().sessions(false).connect([&address]).await.unwrap();
        let (first, client) = (take(&other, "r").await, Client::connect([&address]).await.unwrap());
        let releasing = async {
            until("it waits", async || {
                sessions(&other).await.iter().any(|session| session.waiter_count == 1)
            })
            .await;
            let id = sessions(&other).await.remove(0).session_id;
            // Some time after the first keep that follows the TTL.
            let is_late =
                |session: &ListedSessionBody| session.age_ms > 3_000 && session.remaining_ms < 2_400;
            until("the TTL has passed", async || sessions(&other).await.iter().any(is_late)).await;
            first.release().await.unwrap();
            id
        };
        let calls = Calls::of(&client);
        let (grant, id) = tokio::join!(calls.grant(client.lock("r").ttl(Duration::from_secs(3))), releasing);
        let grant = grant.unwrap();
        assert!(grant.remaining_ms > 2_400 && !grant.repeated, "{} ms", grant.remaining_ms);
        assert_eq!(sessions(&other).await[0].session_id, id);
        until("nobody keeps it", async || !is_held(&other, "r").await).await;
    };
    guarded(own_value, child, async |_| {});
}
