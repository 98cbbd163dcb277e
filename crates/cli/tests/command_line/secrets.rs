//! Secrets that a command holds are neither lost nor passed on.

use kunci_harness::fake::commands::{exec, kunci, run};
use kunci_harness::fake::{Fake, NodeCondition};
use std::fs;

#[test]
fn an_access_token_with_an_unknown_outcome_is_kept_beside_the_old_one() {
    let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
    let file = directory.path().join("token");
    fs::write(&file, "old").unwrap();
    fake.set(NodeCondition::Broken);

    let ran = run(kunci(&fake, "access token new job --file").arg(&file));

    assert_eq!(ran.code, Some(3), "{ran:?}");
    assert_eq!(fs::read_to_string(&file).unwrap(), "old");
    let mut files = fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path());
    let draft = files.find(|path| *path != file).unwrap();
    assert!(ran.stderr.contains(draft.to_str().unwrap()), "{ran:?}");
    assert!(fs::read_to_string(draft).unwrap().starts_with("kunci_"));
}

#[test]
fn the_command_learns_of_the_access_token_file_only_when_asked() {
    let (fake, file) = (Fake::start(), tempfile::NamedTempFile::new().unwrap());
    fs::write(&file, "secret").unwrap();
    for (options, seen) in [("", ""), ("--pass-access-token", file.path().to_str().unwrap())] {
        let mut command = exec(&fake, options, "echo $KUNCI_ACCESS_TOKEN_FILE");
        let ran = run(command.env("KUNCI_ACCESS_TOKEN_FILE", file.path()));
        assert_eq!((ran.code, ran.stdout.trim()), (Some(0), seen), "{ran:?}");
    }
}

#[test]
fn an_inner_kunci_names_the_flag_that_would_have_given_it_the_access_token() {
    let cluster = kunci_harness::Cluster::of(1).unformed();
    cluster.done("cluster init --admin-token-file admin.token");
    let token = fs::read_to_string(cluster.directory().join("admin.token")).unwrap();
    for (options, code) in [("", 1), ("--pass-access-token", 0)] {
        let mut command = cluster.command(&format!("exec outer {options} --"));
        command.args([kunci_harness::program(), "status", "inner"]).env("KUNCI_ACCESS_TOKEN", token.trim());
        let ran = run(&mut command);
        let advised = ran.stderr.matches("keeps its access token to itself: give it --pass-access-token");
        let names_flag = advised.count() == 1;
        assert_eq!((ran.code, names_flag), (Some(code), code == 1), "{ran:?}");
    }
}

#[test]
fn exec_leaves_no_core_and_its_command_keeps_the_limit() {
    let soft_and_hard = |limits: &str| -> Vec<String> {
        let line = limits.lines().find_map(|line| line.strip_prefix("Max core file size")).unwrap();
        line.split_whitespace().take(2).map(str::to_owned).collect()
    };
    let fake = Fake::start();
    let of = |id: &str| soft_and_hard(&run(&mut exec(&fake, "", &format!("cat /proc/{id}/limits"))).stdout);
    let own = soft_and_hard(&fs::read_to_string("/proc/self/limits").unwrap());
    assert_eq!(of("$PPID")[0], if own[1] == "0" { "0" } else { "1" });
    assert_eq!(of("self"), own);
}
