//! Lease ids, and other names, that begin with a dash.

use kunci_harness::server::{Server, kunci, run};

/// Unknown lease ids. That the server refuses them shows that they reached it.
const LEASES: [&str; 3] = ["-hBCDEFGHIJKLMNOPQRSTQ", "--json-JKLMNOPQRSTUVWA", "_-CDEFGHIJKLMNOPQRSTUA"];

#[test]
fn a_lease_id_may_begin_with_a_dash_in_every_place_of_every_verb_over_either_protocol() {
    let server = Server::start();
    for protocol in ["native", "http"] {
        for verb in ["renew", "release"] {
            for lease in LEASES {
                for place in [format!("--lease={lease}"), format!("--lease {lease}"), lease.to_owned()] {
                    let ran = run(kunci(&format!("{verb} r --json {place}")).args(server.option(protocol)));
                    assert_eq!(ran.code, Some(1), "{protocol} {verb} {place}: {ran:?}");
                    assert_eq!(ran.json()["reason"], "unknown_lease", "{protocol} {verb} {place}");
                }
            }
        }
    }
}

#[test]
fn an_owner_and_a_request_id_may_begin_with_a_dash_and_are_no_lease_id() {
    let server = Server::start();
    let owner = "-wBCDEFGHIJKLMNOPQRSTQ";
    for protocol in ["native", "http"] {
        let words = format!("acquire r --owner {owner} --request-id -q{} --json", &protocol[..1]);
        let ran = run(kunci(&words).args(server.option(protocol)));
        assert_eq!(ran.code, Some(0), "{protocol}: {ran:?}");
        let token = ran.json()["fencingToken"].clone();
        let words = format!("release r --token {token} --owner {owner}");
        let ran = run(kunci(&words).args(server.option(protocol)));
        assert_eq!((ran.code, ran.stdout.as_str()), (Some(0), "r released\n"), "{protocol}: {ran:?}");
        let words = format!("cancel r --owner {owner} --request-id -another");
        let ran = run(kunci(&words).args(server.option(protocol)));
        assert_eq!(ran.code, Some(0), "{protocol}: {ran:?}");
    }
}
