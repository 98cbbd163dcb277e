//! The controls that change the node: clock, lose, hold, leader and reset.

use super::Server;
use kunci_harness::processes::until;
use serde_json::json;

#[test]
fn a_frozen_clock_ends_no_lease_until_it_runs_again() {
    let server = Server::frozen();
    let mut holder = server.client();
    holder.acquire("r 0.01 try");
    holder.hear_nothing();
    holder.ask("Q r", "Q Q r held=true … ttl_ms=10 …");
    server.control("clock", r#"{"frozen":false}"#);
    holder.hear("L ? key=r … reason=expired …");
}

#[test]
fn the_clock_moves_the_date_of_jobs() {
    let server = Server::frozen();
    let mut host = server.client();
    let lease = host.acquire("r 30 try cron=@daily");
    host.ask(&format!("R r {lease} done=true"), "R R r …");
    let state = || server.get("/jobs/r", &[])["state"].take();
    assert_eq!(state(), "done");

    server.control("clock", r#"{"advanceMs":604800000}"#);

    assert_eq!(state(), "overdue");
    host.ask("A r 30 try cron=@daily", "A A r … scheduled_at=…");
}

#[test]
fn a_renewal_after_prepare_waits_for_the_advance_and_saves_no_lease_that_is_over() {
    let server = Server::frozen();
    let mut holder = server.connect();
    let lease = holder.acquire("r 30 try");
    let began = tokio::time::Instant::now();
    server.control("clock", r#"{"prepare":true}"#);
    holder.send(&format!("N r {lease} 600"));
    server.control("clock", r#"{"advanceMs":30000}"#);
    // The server holds requests back for 5 s at most, so if this test stalled for longer, either answer is right.
    holder.hear(if began.elapsed().as_secs() < 5 { "E N r code=expired …" } else { "… N r …" });
}

#[test]
fn requests_pass_in_the_end_when_no_advance_follows_a_prepare() {
    let server = Server::frozen();
    server.control("clock", r#"{"prepare":true}"#);
    server.client().ask("Q r", "Q Q r …");
}

#[test]
fn lose_ends_one_lease_with_its_reason_and_grants_the_next_waiter() {
    for how in ["expired", "forced", "abandoned"] {
        let server = Server::frozen();
        let mut holder = server.client();
        let lease = holder.acquire("r 30 try");
        holder.ask(&format!("N r {lease}"), "N N r …");
        holder.acquire("shorter 1 try");
        let mut waiter = server.waiter();

        server.control("lose", &json!({ "resource": "r", "how": how }).to_string());

        holder.hear(&format!("L ? key=r token=2 reason={how} …"));
        holder.ask(&format!("N r {lease}"), &format!("E N r code={how} …"));
        holder.ask("Q shorter", "Q Q shorter held=true … ttl_ms=1000 …");
        waiter.hear("A A r …");
    }
}

#[test]
fn hold_takes_and_releases_no_lease_of_a_client() {
    let server = Server::frozen();
    server.control("hold", r#"{"resource":"r"}"#);
    let mut waiter = server.waiter();
    server.control("hold", r#"{"release":"r"}"#);
    waiter.hear("A A r …");
    assert_eq!(server.try_control("hold", r#"{"release":"r"}"#)["code"], "not_holder");
    assert_eq!(server.try_control("hold", r#"{"resource":"r"}"#)["code"], "held");
    waiter.ask("Q r", "Q Q r held=true holder=w …");
}

#[test]
fn a_time_without_a_leader_ends_waiting_calls_and_is_followed_by_the_failover_grace() {
    let server = Server::frozen();
    server.control("hold", r#"{"resource":"r","ttlMs":30000}"#);
    let mut waiter = server.waiter();
    server.control("clock", r#"{"advanceMs":29000}"#);

    server.control("leader", r#"{"do":"none","ms":600000}"#);
    waiter.hear("E A r code=outcome_unknown …");
    waiter.ask("Q r", "E Q r code=no_…");
    assert_eq!(server.try_control("lose", r#"{"resource":"r"}"#)["code"], "no_leader");

    server.control("leader", r#"{"do":"none","ms":1}"#);
    until("a leader serves", || waiter.ask("Q r", "…").starts_with('Q'));
    // The new leader's clock is frozen too, so the real time of this wait doesn't shorten the lease.
    waiter.hear_nothing();
    waiter.ask("Q r", "Q Q r held=true … ttl_ms=10000 … queue=1 …");
}

#[test]
fn a_reset_leaves_no_state_and_no_fault_and_tokens_go_on_growing() {
    let server = Server::frozen();
    let mut holder = server.client();
    holder.acquire("r 30 try req=1 delay=60");
    let mut waiter = server.waiter();
    server.send("PUT", "/policy", &[], r#"{"replaces":1,"policy":{"ttlMsMin":5000}}"#);
    holder.ask("A s 0.01 try", "E A s code=out_of_policy …");
    server.control("answers", r#"{"op":"acquire","do":"refuse"}"#);
    server.control("links", r#"{"do":"silent"}"#);

    server.control("reset", "{}");

    holder.hear("L ? key=r token=2 reason=expired …");
    waiter.hear("T A r …");
    assert!(server.journal("op").is_empty());
    assert_eq!(server.get("/locks/r/history", &[])["events"], json!([]));
    server.connect().acquire("s 0.01 try");
    until("the clock runs", || holder.ask("Q s", "Q …").contains("held=false"));
    holder.ask("A r 30 try req=1", "A A r token=10 …");
}
