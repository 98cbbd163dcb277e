//! The systemd units that save a backup every night.

use kunci_harness::cluster::{kunci, words};
use kunci_harness::server::Server;
use kunci_harness::{root, tempdir};
use std::process::Command;

#[test]
fn the_nightly_timer_is_valid_and_its_command_saves_a_backup() {
    let units = root().join("deploy/systemd");
    let directory = tempdir();
    for name in ["kunci-backup.service", "kunci-backup.timer"] {
        let unit = std::fs::read_to_string(units.join(name)).unwrap();
        std::fs::write(directory.path().join(name), unit.replace("/usr/bin/kunci", kunci_harness::program()))
            .unwrap();
    }
    let mut verify = Command::new("systemd-analyze");
    verify
        .args(["verify", "--man=no", "kunci-backup.service", "kunci-backup.timer"])
        .current_dir(directory.path());
    let verified = verify.output().unwrap();
    assert!(verified.status.success() && !words(&verified).contains("kunci-backup"), "{}", words(&verified));
    let node = Server::start();
    let service = std::fs::read_to_string(directory.path().join("kunci-backup.service")).unwrap();
    let command = service.lines().find_map(|line| line.strip_prefix("ExecStart=")).unwrap();
    let backups = directory.path().join("backups");
    std::fs::create_dir(&backups).unwrap();

    // In a systemd unit, a literal `$` or `%` is written twice.
    let mut shell = Command::new("sh");
    shell.args(["-c", &command.replace("$$", "$").replace("%%", "%")]).env("STATE_DIRECTORY", &backups);
    let ran = shell.env("KUNCI_ENDPOINTS", &node.native).output().unwrap();

    assert!(ran.status.success(), "{}", words(&ran));
    let saved: Vec<_> = std::fs::read_dir(&backups).unwrap().map(|file| file.unwrap().path()).collect();
    let [backup] = &saved[..] else { panic!("{saved:?}") };
    assert!(kunci(&format!("backup verify {}", backup.display())).status.success());
}
