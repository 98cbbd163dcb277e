//! The advice about an import from another server, and about its tokens.

use super::advice::messages;
use super::site::{HOSTS, Site, server};
use crate::helpers::has;
use kunci_harness::redis_server::RedisServer;

#[test]
fn a_refused_or_unfinished_import_gets_on_by_its_advice() {
    let mut site = Site::started("import");
    for host in HOSTS {
        site.nodes.remove(host);
        site.start_as(host, &format!("{} --protocols http,native,redis", server(host)));
    }
    site.form();
    let old = RedisServer::start(&site.directory(""), &[]);
    site.done(&format!("redis-cli -u {} SET old/1 mine EX 100000", old.url()));
    let import =
        format!("kunci import redis --from {} --prefix old/ --watch 100ms --allow-unseen-clients", old.url());

    let too_long = site.fails(&format!("{import} --dry-run"));
    site.follow(&too_long, too_long.split('`').find(|part| part.starts_with("kunci policy")).unwrap());
    has(&site.fails(&format!("{import} --switch false")), "stay closed");
    let closures = site.follow(&messages("server/src/service/keys.rs"), "kunci closures");
    site.advised(&closures, "kunci import");
    site.done(&format!("{import} --switch true"));
    has(&site.done("kunci status old/1"), "is held");

    site.follow(&messages("cli/src/commands/fence/cluster.rs"), "kunci token-floor 2000000000000000");
    assert!(site.json("kunci acquire old/2 --try")["fencingToken"].as_u64() > Some(2_000_000_000_000_000));
}
