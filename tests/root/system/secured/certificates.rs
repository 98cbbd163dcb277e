//! Renewing certificates, changing their authorities, and the mistakes that both allow.

use super::advice::runbook;
use super::site::{HOSTS, Site, days_later, recipe, server};
use crate::helpers::has;
use kunci_harness::console::Step;

/// The serial number of the certificate that a node shows its clients.
fn shown(site: &Site, host: &str) -> String {
    site.done(&format!(
        "openssl s_client -connect {host}:7400 </dev/null 2>/dev/null | openssl x509 -noout -serial"
    ))
}

fn all_show_their_files(site: &Site) {
    for host in HOSTS {
        assert_eq!(shown(site, host), site.done(&format!("openssl x509 -noout -serial -in {host}/node.pem")));
    }
}

/// The command of a message that begins with these words, as it stands there.
fn quoted<'a>(said: &'a str, beginning: &str) -> &'a str {
    said.split('`').find(|part| part.starts_with(beginning)).unwrap()
}

#[test]
fn a_renewal_keeps_names_and_locks_and_cures_certificates_that_end() {
    let mut site = Site::formed("renewal");
    site.while_a_lock_is_held(|site| {
        site.done("kunci cert node 2 --replace --host db2 --host locks.example");
        site.copy_as_told(&site.done("kunci cert renew --days 3"));
        site.advised(runbook("KunciCertificateEnding"), "kunci cert renew");
        let renewed = site.follow(&site.fault("its certificate for clients ends in"), "kunci cert renew");
        has(&renewed, "db2/node.key for node-2.kunci, db2, locks.example,");
        has(&site.fails(site.advised(&renewed, "kunci doctor")), "certificate, node 3");
        site.copy_as_told(&renewed);
        site.until_cured("certificate");

        recipe("Renew the certificates").iter().for_each(|step| site.step(step));
        let one = site.done("kunci cert node 2 --replace");
        has(&one, "node-2.kunci, db2, locks.example,");
        site.copy_as_told(&one);
        all_show_their_files(site);
    });

    site.nodes.clear();
    site.done(&days_later(-2, "kunci cert renew --days 1 && send"));
    site.copy_as_told(&site.follow(&site.run_on("db1", &server("db1")).1, "kunci cert renew"));
    HOSTS.iter().for_each(|host| site.start(host));
    site.until_healthy(3);
}

#[test]
fn a_node_keeps_its_certificate_if_the_new_one_would_cut_clients_off() {
    let mut site = Site::formed("refusal");
    site.follow(&site.fails("kunci cert node 2 --dir other"), "mkdir other; cd other; kunci cert ca");
    site.done("mkdir same; cp ca.pem ca.key same");
    let install = "scp node-2.pem db2:db2/node.pem; scp node-2.key db2:db2/node.key";
    for (mistake, found, cure) in [
        ("cd same; kunci cert node 2", "doesn't cover db2", "kunci cert node"),
        ("cd other; kunci cert node 2 --host db2", "isn't made by the CA", "kunci cert renew"),
        (
            &format!("cd same; {}", days_later(2, "kunci cert node 2 --host db2 --replace")),
            "is valid only in",
            "kunci cert renew",
        ),
        ("cd same; cp ../db2/node.pem node-2.pem", "isn't the key", "kunci cert renew"),
    ] {
        let before = shown(&site, "db2");
        site.done(&format!("{mistake}; {install}"));
        site.reload();
        let finding = site.fault(found);
        assert_eq!(shown(&site, "db2"), before, "{mistake}");

        site.copy_as_told(&site.follow(&finding, quoted(&finding, cure)));
        site.until_cured("tls_files");
        assert_ne!(shown(&site, "db2"), before, "{mistake}");
    }

    // A node whose clients use another name than the advertised one still starts, and can be renewed.
    site.stop("db2");
    let advertising = format!("{} --advertise db5:7400", server("db2"));
    has(&site.done_on("db2", &advertising.replace("server", "config check")), "doesn't cover db5");
    site.start_as("db2", &advertising);
    site.copy_as_told(&site.done("kunci cert renew"));
    all_show_their_files(&site);
    let status = "kunci cluster status --endpoints db2:7400";
    let warning = site.until_says(status, "doesn't cover db5");
    site.copy_as_told(&site.follow(&warning, quoted(&warning, "kunci cert node")));
    assert!(!site.done(status).contains("doesn't cover"));
}

#[test]
fn the_authority_is_changed_under_a_held_lock_and_no_step_can_be_skipped() {
    let mut site = Site::formed("authority");
    site.done("cp ca.pem old.pem");
    for (skipping, found) in [
        ("cp next/ca.key .", "isn't the key of a certificate"),
        ("cp next/ca.* .", "lacks the authority of the nodes"),
        ("cp next/ca.key .; cat next/ca.pem >>ca.pem", "don't trust ca.key yet"),
    ] {
        let copy = "rm -rf ../copy; cp -r . ../copy; cd ../copy; kunci cert ca --dir next";
        has(&site.fails(&format!("{copy}; {skipping}; kunci cert renew")), found);
        site.done("diff -r db1 ../copy/db1");
    }

    site.while_a_lock_is_held(|site| {
        for step in recipe("Change the authority") {
            if step.command.ends_with("send") {
                // The first attempt at each step leaves node 3 out.
                site.done("kunci cert renew; touch db3/replaced; send; rm db3/replaced");
                site.reload();
                has(&site.fault("different authorities"), " on node 3");
                site.step(&step);
                site.until_cured("different authorities");
            } else {
                site.step(&step);
            }
        }
    });

    site.until_healthy(3);
    all_show_their_files(&site);
    assert_eq!(site.done_on("db3", "grep -c BEGIN db3/ca.pem"), "1\n");
    let subject = |file| site.done(&format!("openssl x509 -noout -subject -in {file}"));
    assert_ne!(subject("old.pem"), subject("ca.pem"));
    site.stop("db3");
    for command in [
        "ls",
        "doctor",
        "top --once",
        "watch --retry-timeout 0s --endpoints db1:7400",
        "acquire a --retry-timeout 0s",
    ] {
        let said = site.fails(&format!("kunci {command} --ca old.pem"));
        let error = said.lines().last().unwrap();
        assert!(
            error.contains("authority that isn't known here") && !error.contains("--endpoints"),
            "{said}"
        );
    }
}

#[test]
fn client_certificates_are_turned_on_under_a_held_lock_and_an_expired_one_is_named() {
    let mut site = Site::formed("clients");
    has(
        &site.done("kunci cert client new; openssl x509 -noout -issuer -in client-new.pem"),
        "kunci client authority",
    );
    // Earlier releases made no authority of clients.
    let warning = site.done("rm clients-ca.* */clients-ca.pem; kunci cert client old");
    site.follow(&warning, "kunci cert ca --clients; kunci cert renew && send");
    let (on_nodes, own): (Vec<_>, Vec<_>) =
        recipe("Turn on client certificates").into_iter().partition(|step| step.machine == "db1");
    site.while_a_lock_is_held(|site| {
        for machine in HOSTS {
            for Step { line, command, .. } in &on_nodes {
                site.step(&Step {
                    line: *line,
                    machine,
                    command: &command.replace("db1", machine),
                    shown: Vec::new(),
                });
            }
            site.nodes[machine].until_said("serving clients");
        }
        own.iter().for_each(|step| site.step(step));
    });
    let client = |name: &str, words: &str| {
        format!(
            "env KUNCI_ACCESS_TOKEN_FILE= KUNCI_CERT_FILE=client-{name}.pem KUNCI_KEY_FILE=client-{name}.key kunci {words}"
        )
    };
    let refused = site.fails(&client("old", "close a --reason r --retry-timeout 0s"));
    assert!(refused.ends_with("use one that its --client-ca has signed\n"), "{refused}");

    site.done("kunci access caller put ana --role admin --identity uri:urn:kunci:caller:ana");
    let holder = site.spawn(&client("ana", "exec job --ttl 6s --grace 100ms -- sh -c 'echo holding; cat'"));
    holder.until_said("holding");
    site.done(&days_later(-2, "kunci cert client ana --replace --days 1"));
    // This ends the holder's connections at once, as the expiry of the certificate that it has shown would.
    site.done("for host in db1 db2 db3; do scp ca.pem $host:$host/clients-ca.pem; done");
    site.reload();
    let said = holder.until_said("is lost");
    site.follow(said.split_once("is lost").unwrap().1, "kunci cert client ana --replace; send");
    site.reload();
    site.done(&client("ana", "exec next -- true"));
}

#[test]
fn single_files_are_renewed_and_added_in_their_own_layout() {
    let site = Site::formed("layout");
    let flat = |command: &str| format!("kunci cert {command} --dir flat");
    for command in ["ca", "node 1 --host a --host all", "node 2 --host fd00::2 --host all"] {
        site.done(&flat(command));
    }
    site.done("chmod 640 flat/node-2.key");
    has(&site.done(&flat("renew")), "flat/node-2.key for node-2.kunci, fd00::2, all,");
    assert_eq!(site.done("stat -c %a flat/node-?.key"), "600\n640\n");
    has(&site.done(&flat("add c")), "flat/node-4.key for node-4.kunci, c, all,");

    for mistake in ["echo damaged >db2/node.pem", "cp db1/node.pem db2"] {
        let refused = site.fails(&format!("{mistake}; kunci cert renew"));
        site.follow(&refused, "kunci cert add db2 --id 2");
        has(&site.done("kunci cert renew"), "db2/node.key for node-2.kunci");
    }
    let listening = "kunci config check --listen 0.0.0.0:1";
    has(&site.follow(&site.fails(listening), "kunci cert 2>&1 | cat"), "kunci cert node 1 --host");
    site.done(&format!("{listening} --tls-cert flat/node-1.pem --tls-key flat/node-1.key"));
}
