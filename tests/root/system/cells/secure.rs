//! A federation with TLS between its cells, and access tokens that are required.

use super::{Background, exits, pairs, token};
use kunci_harness::cluster::{free_base_port, until};
use kunci_harness::processes::{kunci, run};

#[test]
fn cells_with_one_authority_join_and_an_access_token_made_once_works_in_all() {
    let (directory, port) = (kunci_harness::tempdir(), free_base_port());
    let (us, eu) = (("us", port), ("eu", port + 10));
    // Runs in the directory of a cell, at its address.
    let at = |(name, port): (&str, u16), words: &str| {
        let mut command = kunci(Some(&format!("127.0.0.1:{port}")), words);
        command
            .current_dir(directory.path().join(name))
            .env("KUNCI_CA_FILE", "../us/ca.pem")
            .env("XDG_CONFIG_HOME", directory.path());
        command
    };
    let _nodes = [(us, ""), (eu, "--ca-dir ../us")].map(|(cell, authority)| {
        std::fs::create_dir(directory.path().join(cell.0)).unwrap();
        exits(0, &mut at(cell, &format!("cert cluster 127.0.0.1 --port {} {authority}", cell.1)));
        let node = Background::start(at(cell, "server --config 127.0.0.1/kunci.toml"));
        node.until_said("it waits");
        exits(0, &mut at(cell, "cluster form --access-token-file node.token --admin-token-file admin.token"));
        node
    });
    assert!(!directory.path().join("eu/ca.key").exists());
    let admin = |cell, words: &str| at(cell, &format!("{words} --access-token-file ../us/admin.token"));

    let join = format!("cells join eu 127.0.0.1:{} --root-name us --json", eu.1);
    let refused = exits(1, &mut admin(us, &join)).stderr;
    assert!(refused.contains("--cell-access-token-file"), "{refused}");
    for _ in 0..2 {
        let joined = exits(0, &mut admin(us, &format!("{join} --cell-access-token-file ../eu/admin.token")));
        assert_eq!(pairs(&joined.json()["cells"], ["name", "state"]), ["us serving", "eu serving"]);
    }
    exits(0, admin(eu, "access role put worker").arg("--rule=lock,read prefix jobs/"));
    for words in [
        "cells assign jobs eu",
        "access caller put app --role worker",
        "access token new app --file ../app.token",
    ] {
        exits(0, &mut admin(eu, words));
    }

    let app = |cell, words: &str| at(cell, &format!("{words} --access-token-file ../app.token --json"));
    until("eu has the token", || (run(&mut app(eu, "whoami")).code == Some(0)).then_some(()));
    for cell in [us, eu] {
        assert_eq!(
            token(&exits(0, &mut app(cell, &format!("acquire jobs/{} --ttl 10m", cell.0))).json()) % 64,
            1
        );
        assert_eq!(exits(1, &mut app(cell, "acquire other/1")).json()["code"], "forbidden");
        assert_eq!(exits(1, &mut app(cell, "cells move jobs us")).json()["code"], "forbidden");
        for proof in ["", "--access-token-file ../eu/admin.token"] {
            assert_eq!(
                exits(1, &mut at(cell, &format!("acquire jobs/x --json {proof}"))).json()["code"],
                "unauthenticated"
            );
        }
    }
    assert_eq!(
        pairs(&exits(0, &mut app(us, "ls jobs/")).json()["locks"], ["resource", "cell"]),
        ["jobs/eu eu", "jobs/us eu"]
    );
    assert!(run(&mut admin(us, "doctor")).stdout.contains("looked at 2 nodes"));
}
