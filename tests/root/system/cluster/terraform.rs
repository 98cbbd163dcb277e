//! The lock of Terraform's http backend, asked with the bytes that Terraform and OpenTofu send. `cargo xtask recipes` has
//! those programs themselves.

use kunci_harness::cluster::{acquire, done};
use kunci_harness::node::call;
use kunci_harness::{Cluster, until, until_some};
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

const PATH: &str = "/terraform/tf%2Fprod";
const JSON: &str = "Content-Type: application/json\r\n";

/// The access token `kunci_<id>_` with 43 times `A`: its hash, and the header that has it as the password of the user `x`.
struct Password {
    id: &'static str,
    sha256: &'static str,
    header: &'static str,
}

const LOCKS: Password = Password {
    id: "1111111111111111",
    sha256: "c3bab41052ae587e449147df8c0585d3934b8509b61d36d83098540581cb2a75",
    header: "Authorization: Basic eDprdW5jaV8xMTExMTExMTExMTExMTExX0FBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=\r\n",
};
const READS: Password = Password {
    id: "2222222222222222",
    sha256: "6f17a645fcc923cfebb19cb7c5c3689b317619b50925524e02ec7118a0bfb8a3",
    header: "Authorization: Basic eDprdW5jaV8yMjIyMjIyMjIyMjIyMjIyX0FBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=\r\n",
};
const FORCES: Password = Password {
    id: "3333333333333333",
    sha256: "613e4144750cff03b7d3816d6e9f3f54c733fe592ba079fce1bbe6c0f3663d0d",
    header: "Authorization: Basic eDprdW5jaV8zMzMzMzMzMzMzMzMzMzMzX0FBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=\r\n",
};

/// The lock info of a run of `who`.
fn run(who: &str) -> String {
    let info = json!({
        "ID": format!("9337b370-{who}"), "Operation": "OperationTypeApply", "Info": "", "Who": format!("{who}@host"),
        "Version": "1.11.5", "Created": "2026-12-26T10:21:47.049661262Z", "Path": "",
    });
    info.to_string()
}

/// The body of OpenTofu's `force-unlock`.
fn forcing(id: &str) -> String {
    json!({ "ID": id, "Operation": "", "Info": "", "Who": "", "Version": "", "Created": "0001-01-01T00:00:00Z", "Path": "" })
        .to_string()
}

/// All that a node answers to a request with these headers.
fn answer(node: SocketAddr, line: &str, headers: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(node).unwrap();
    let length = body.len();
    let head =
        format!("{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {length}\r\n");
    stream.write_all(format!("{head}{headers}\r\n{body}").as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

/// Status and body. Like the real clients it asks again after a 503.
fn ask_with(node: SocketAddr, line: &str, headers: &str, body: &str) -> (u16, Value) {
    until_some("the node can answer", || {
        let answer = answer(node, line, headers, body);
        let status = answer.split(' ').nth(1).unwrap().parse().unwrap();
        let body = serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap();
        (status != 503).then_some((status, body))
    })
}

fn ask(node: SocketAddr, method: &str, body: &str) -> (u16, Value) {
    ask_with(node, &format!("{method} {PATH}"), JSON, body)
}

/// Status and code of an error.
fn code((status, body): (u16, Value)) -> String {
    format!("{status} {}", body["code"].as_str().unwrap_or_default())
}

fn get(node: SocketAddr, path: &str) -> Value {
    ask_with(node, &format!("GET {path}"), "", "").1
}

#[test]
fn runs_exclude_each_other_through_every_node_and_every_call_may_be_repeated() {
    let nodes = Cluster::of(3).start();
    let mut tokens = Vec::new();
    for (index, lock, unlock) in [(0, "LOCK", "UNLOCK"), (1, "LOCK", "UNLOCK"), (2, "POST", "DELETE")] {
        let (node, other) = (nodes.address(index), nodes.address((index + 1) % 3));
        let own = run(&format!("ann{index}"));
        let (status, grant) = ask(node, lock, &own);
        assert!(status == 200 && grant["remainingMs"].as_u64().unwrap() > 3_500_000, "{grant}");
        assert_eq!(ask(other, lock, &own).1["fencingToken"], grant["fencingToken"]);

        let (status, refusal) = ask(other, lock, &run("bob"));
        assert_eq!((status, &refusal["ID"]), (423, &json!(grant["fencingToken"].to_string())), "{refusal}");
        assert_eq!(code(ask(other, unlock, &run(&format!("eve{index}")))), "409 not_holder");
        assert_eq!(get(node, "/locks/tf%2Fprod")["holder"], format!("ann{index}@host"));

        assert_eq!(ask(other, unlock, &own).0, 200);
        assert_eq!(ask(node, unlock, &own).1["already"], true);
        let (status, late_copy) = ask(node, lock, &own);
        assert_eq!((status, &late_copy["ID"]), (409, &json!("")), "{late_copy}");
        tokens.push(grant["fencingToken"].as_u64().unwrap());
    }
    assert!(tokens.is_sorted_by(|older, newer| older < newer), "{tokens:?}");

    for index in 0..3 {
        let metrics = answer(nodes.address(index), "GET /metrics", "", "");
        let counted = |labels: [&str; 2]| {
            let mut lines = metrics.lines().filter(|line| line.starts_with("kunci_requests_total{"));
            lines.any(|line| labels.iter().all(|label| line.contains(label)) && !line.ends_with(" 0"))
        };
        for labels in
            [["\"acquire\"", "\"granted\""], ["\"acquire\"", "\"refused\""], ["\"release\"", "\"done\""]]
        {
            assert!(counted(labels), "node {index} hasn't counted {labels:?}:\n{metrics}");
        }
    }
}

#[test]
fn a_refusal_describes_the_holder_without_its_id_and_can_not_control_a_terminal() {
    let nodes = Cluster::of(1).start();
    let node = nodes.address(0);
    let hostile = run("ann").replace("OperationTypeApply", r"\u001b[2J").replace("2026-12-26T", "no time");
    assert_eq!(ask(node, "LOCK", &hostile).0, 200);

    let (_, refusal) = ask(node, "LOCK", &run("bob"));

    let shown = ["Who", "Operation", "Version", "Path"].map(|field| refusal[field].as_str().unwrap());
    assert_eq!(shown, ["ann@host", "⟨U+001B⟩[2J", "1.11.5", "tf/prod"]);
    assert!(refusal["Created"].as_str().unwrap().parse::<jiff::Timestamp>().is_ok(), "{refusal}");
    for response in [refusal, get(node, "/locks/tf%2Fprod"), get(node, "/locks/tf%2Fprod/history")] {
        assert!(!response.to_string().contains("9337b370"), "{response}");
    }
}

#[test]
fn a_lock_outlasts_the_longest_ttl_and_only_the_hold_limit_ends_it() {
    let nodes = Cluster::of(1).start();
    let node = nodes.address(0);
    let change_policy = |policy: Value| {
        let change = json!({ "replaces": get(node, "/policy")["policyRevision"], "policy": policy });
        assert_eq!(ask_with(node, "PUT /policy", JSON, &change.to_string()).0, 200);
    };
    let status = || get(node, "/locks/tf%2Fprod");
    change_policy(json!({ "ttlMsMax": 1_000, "ttlMsDefault": 1_000 }));
    assert_eq!(ask(node, "LOCK", &run("ann")).0, 200);

    until("the longest TTL is over", || status()["heldMs"].as_u64().unwrap() > 1_500);

    assert_eq!(ask(node, "LOCK", &run("bob")).0, 423);
    assert!(status()["holdRemainingMs"].as_u64().unwrap() > 365 * 24 * 3_600_000);
    assert_eq!(ask(node, "UNLOCK", &run("ann")).0, 200);

    change_policy(json!({ "totalHoldMsMax": 1_000 }));
    assert_eq!(ask(node, "LOCK", &run("eve")).0, 200);
    until("the lease has expired", || status()["held"] == false);

    let history = get(node, "/locks/tf%2Fprod/history");
    let last = history["events"].as_array().unwrap().last().unwrap();
    assert_eq!((&last["kind"], &last["reason"]), (&json!("expired"), &json!("hold_limit")), "{history}");
}

#[test]
fn a_run_that_has_outlasted_its_lease_is_told_so_and_leaves_the_next_holder_alone() {
    let nodes = Cluster::of(1).start();
    let node = nodes.address(0);
    assert_eq!(ask_with(node, &format!("LOCK {PATH}?ttl=1s"), JSON, &run("ann")).0, 200);
    until("the lease has expired", || ask(node, "LOCK", &run("bob")).0 == 200);

    let (status, late) = ask(node, "UNLOCK", &run("ann"));

    assert_eq!((status, &late["reason"]), (409, &json!("expired")), "{late}");
    assert_eq!(get(node, "/locks/tf%2Fprod")["holder"], "bob@host");
}

#[test]
fn a_forced_unlock_ends_the_lease_that_it_names_or_else_one_of_terraform() {
    let nodes = Cluster::of(1).start();
    let node = nodes.address(0);
    let first = forcing(&ask(node, "LOCK", &run("ann")).1["fencingToken"].to_string());
    assert_eq!(ask(node, "UNLOCK", &first).1["holder"], "ann@host");
    assert_eq!(ask(node, "UNLOCK", &first).1["already"], true);
    assert_eq!(ask(node, "UNLOCK", &run("ann")).1["reason"], "forced");

    assert_eq!(ask(node, "LOCK", &run("bob")).0, 200);
    assert_eq!(code(ask(node, "UNLOCK", &first)), "409 not_holder");
    assert_eq!(ask(node, "UNLOCK", "").1["holder"], "bob@host");
    assert_eq!(ask(node, "UNLOCK", "").1["already"], true);

    let other = acquire(node, "tf%2Fprod", "worker");
    assert_eq!(ask(node, "LOCK", &run("eve")).1["Who"], "worker");
    assert_eq!(code(ask(node, "UNLOCK", "")), "409 not_holder");
    std::thread::scope(|scope| {
        let unlocking = scope.spawn(|| ask(node, "UNLOCK", &forcing(&other["fencingToken"].to_string())).0);
        until("it is forced", || call(node, "GET", "/locks/tf%2Fprod", None).unwrap().1["held"] == false);
        assert_eq!(ask(node, "LOCK", &run("eve")).0, 423, "a lease with an end waits for its holder");
        let proof = json!({ "leaseId": other["leaseId"] });
        call(node, "POST", "/locks/tf%2Fprod/release", Some(&proof)).unwrap();
        assert_eq!(unlocking.join().unwrap(), 200);
    });

    // Terraform lets go with its own unlock.
    let own = ask_with(node, &format!("LOCK {PATH}?ttl=1h"), JSON, &run("eve")).1["fencingToken"].clone();
    let force = json!({ "fencingToken": own, "reason": "stuck", "waitTimeoutMs": 0 });
    assert_eq!(call(node, "POST", "/locks/tf%2Fprod/force-release", Some(&force)).unwrap().0, 202);
    assert_eq!(ask(node, "UNLOCK", &run("eve")).1["reason"], "forced");
    assert_eq!(ask(node, "LOCK", &run("kim")).0, 200);
}

#[test]
fn terraform_is_asked_to_wait_for_a_closed_resource() {
    let nodes = Cluster::of(1).start();
    let closure = json!({ "prefix": "tf/", "reason": "freeze" }).to_string();
    assert_eq!(ask_with(nodes.address(0), "PUT /closures/c", JSON, &closure).0, 200);

    let (status, refusal) = ask(nodes.address(0), "LOCK", &run("ann"));

    assert_eq!((status, &refusal["ID"]), (423, &json!("closed")));
    assert!(
        refusal["Info"].as_str().unwrap().ends_with("freeze") && refusal.get("Created").is_none(),
        "{refusal}"
    );
}

#[test]
fn what_is_malformed_or_comes_from_a_web_page_changes_nothing() {
    let nodes = Cluster::of(1).start();
    let (node, ann) = (nodes.address(0), run("ann"));
    let held = ask(node, "LOCK", &ann).1["revision"].clone();
    let from_page = format!("{JSON}Origin: https://other.example\r\n");
    for (method, query, headers, body, refusal) in [
        ("GET", "", JSON, String::new(), "405 method_not_allowed"),
        ("LOCK", "?ttl=30", JSON, run("bob"), "400 invalid"),
        ("LOCK", "?ttl=-1h", JSON, run("bob"), "400 invalid"),
        ("LOCK", "?tll=1h", JSON, run("bob"), "400 invalid"),
        ("LOCK", "?bestEffort=1", JSON, run("bob"), "400 invalid"),
        ("LOCK", "?ttl=1h1s", JSON, run("bob"), "422 out_of_policy"),
        ("LOCK", "", JSON, String::new(), "400 invalid"),
        ("LOCK", "", JSON, forcing("7"), "400 invalid"),
        ("LOCK", "", JSON, run(&"b".repeat(129)), "400 invalid"),
        ("LOCK", "", JSON, ann.replace("1.11.5", &"1".repeat(1_024)), "400 invalid"),
        ("POST", "", "Content-Type: text/plain\r\n", run("bob"), "415 unsupported_media_type"),
        ("UNLOCK", "", "", String::new(), "415 unsupported_media_type"),
        ("UNLOCK", "", &from_page, String::new(), "403 host_not_allowed"),
        ("UNLOCK", "", JSON, "{}".to_owned(), "400 invalid"),
        ("UNLOCK", "", JSON, "[]".to_owned(), "400 invalid"),
        ("UNLOCK", "", JSON, forcing("0"), "400 invalid"),
        ("UNLOCK", "", JSON, forcing("9337b370-ann"), "400 invalid"),
    ] {
        let answered = ask_with(node, &format!("{method} {PATH}{query}"), headers, &body);
        assert_eq!(code(answered), refusal, "{method} {query} {body}");
    }
    assert_eq!(get(node, "/locks/tf%2Fprod")["revision"], held);
}

#[test]
fn an_odd_account_name_and_a_field_of_a_later_terraform_are_no_obstacle() {
    let nodes = Cluster::of(1).start();
    let odd = run("ann").replace("ann@host", &"a".repeat(200)).replace("\"Info\"", "\"Later\"");

    assert_eq!(ask(nodes.address(0), "LOCK", &odd).0, 200);

    assert_eq!(get(nodes.address(0), "/locks/tf%2Fprod")["holder"], "terraform");
    assert_eq!(ask(nodes.address(0), "UNLOCK", &odd).0, 200);
}

/// Makes a caller for each password, with the rights that its name says, and then requires access.
fn close(node: SocketAddr, directory: &Path) {
    let admin = format!("--endpoints {node} --access-token-file {}", directory.join("admin").display());
    let put = |path: &str, body: Value| {
        let (status, said) = ask_with(node, &format!("PUT /access/{path}"), JSON, &body.to_string());
        assert_eq!(status, 200, "{path}: {said}");
    };
    for (caller, password) in [("lock", LOCKS), ("lock,read", READS), ("force", FORCES)] {
        let rights: Vec<&str> = caller.split(',').collect();
        put(&format!("roles/{caller}"), json!({ "rules": [{ "rights": rights, "prefix": "tf/" }] }));
        put(&format!("callers/{caller}"), json!({ "roles": [caller] }));
        put(&format!("tokens/{}", password.id), json!({ "caller": caller, "sha256": password.sha256 }));
    }
    put("callers/admin", json!({ "roles": ["admin"] }));
    done(&format!("access token new admin --endpoints {node} --file {}", directory.join("admin").display()));
    done(&format!("access mode required {admin}"));
}

/// Guarantee S10: a call is executed only if the rules allow it to the authenticated caller.
#[test]
fn the_password_proves_a_caller_on_this_path_alone_and_each_call_needs_its_right() {
    let nodes = Cluster::of(3).start();
    let leader = nodes.leader();
    let follower = nodes.address((leader + 1) % 3);
    close(nodes.address(leader), nodes.directory());
    let ask = |by: &str, method: &str, body: &str| {
        ask_with(follower, &format!("{method} {PATH}"), &format!("{JSON}{by}"), body)
    };

    for nobody in ["", "Authorization: Basic eDp3cm9uZw==\r\n", "Authorization: Basic ???\r\n"] {
        assert_eq!(code(ask(nobody, "LOCK", &run("ann"))), "401 unauthenticated");
        assert_eq!(code(ask(nobody, "UNLOCK", "")), "401 unauthenticated");
    }
    // With this header a browser would ask for a password, and keep it.
    assert!(!answer(follower, &format!("LOCK {PATH}"), JSON, &run("ann")).contains("authenticate:"));
    assert_eq!(code(ask_with(follower, "GET /whoami", READS.header, "")), "401 unauthenticated");
    assert_eq!(code(ask(FORCES.header, "LOCK", &run("ann"))), "403 forbidden");
    assert_eq!(code(ask(LOCKS.header, "UNLOCK", "")), "403 forbidden");

    let token = ask(LOCKS.header, "LOCK", &run("ann")).1["fencingToken"].to_string();
    assert_eq!(ask(READS.header, "LOCK", &run("bob")).1["Version"], "1.11.5");
    assert_eq!(ask(LOCKS.header, "LOCK", &run("bob")).1["Version"], "");
    assert_eq!(
        code(ask(READS.header, "UNLOCK", &run("ann"))),
        "409 not_holder",
        "the same ID of another caller"
    );
    assert_eq!(code(ask(LOCKS.header, "UNLOCK", &forcing(&token))), "403 forbidden");
    assert_eq!(ask(FORCES.header, "UNLOCK", "").0, 200);

    let records = until_some("the audit log has the forced unlock", || {
        let data = nodes.data(leader);
        let text = done(&format!("audit tf/prod --json --data {}", data.display()));
        let records: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        records.iter().any(|record| record["kind"] == "forced").then_some(records)
    });
    let of_kind = |kind: &str| records.iter().find(|record| record["kind"] == kind).unwrap();
    assert_eq!([&of_kind("granted")["caller"], &of_kind("granted")["owner"]], ["lock", "ann@host"]);
    assert_eq!(
        [&of_kind("forced")["caller"], &of_kind("forced")["reason"]],
        ["force", "terraform force-unlock"]
    );
    assert!(records.iter().all(|record| record["action"] != "read"), "{records:?}");
}

#[test]
fn a_priority_cluster_locks_only_for_an_address_that_accepts_best_effort() {
    let nodes = Cluster::of(2).priority().start();

    let (status, refusal) = ask(nodes.address(1), "LOCK", &run("ann"));

    assert_eq!((status, &refusal["ID"]), (409, &json!("")));
    assert!(refusal["Info"].as_str().unwrap().contains("set bestEffort=true"), "{refusal}");
    assert_eq!(ask_with(nodes.address(1), &format!("LOCK {PATH}?bestEffort=true"), JSON, &run("ann")).0, 200);
    assert_eq!(ask(nodes.address(1), "UNLOCK", &run("ann")).0, 200);
}
