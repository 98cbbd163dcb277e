//! `kunci apply` and `kunci export` with access control, asked at a cell that isn't the root.

use super::{DevCells, exits, pairs};
use kunci_harness::cluster::until;
use kunci_harness::processes::Ran;

const ADMINS: &str = r#"
    callers.admin.roles = ["admin"]
    callers.spare = { roles = ["admin"], identities = ["dns:spare"] }
"#;
const JOBS: &str = r#"
    policy.ttlMsMax = "10m"
    roles.jobs.rules = ["read,lock prefix jobs/"]
    callers.a = { roles = ["jobs"], identities = ["dns:one"] }
    callers.b = { roles = ["jobs"], identities = ["dns:two"] }
"#;

struct Secured(DevCells);

impl Secured {
    fn start() -> Self {
        let cells = DevCells::start("2");
        std::fs::write(cells.directory.path().join("admins.toml"), ADMINS).unwrap();
        for words in ["apply admins.toml", "access token new admin --file admin", "access mode required"] {
            cells.done(1, words);
        }
        Self(cells)
    }

    #[track_caller]
    fn by(&self, caller: &str, code: i32, words: &str) -> Ran {
        exits(code, self.0.at(1, words).env("KUNCI_ACCESS_TOKEN_FILE", caller))
    }

    #[track_caller]
    fn apply(&self, code: i32, text: &str, flags: &str) -> Ran {
        std::fs::write(self.0.directory.path().join("file.toml"), text).unwrap();
        self.by("admin", code, &format!("apply file.toml {flags}"))
    }

    fn export(&self) -> String {
        self.by("admin", 0, "export").stdout
    }
}

#[test]
fn a_file_is_applied_once_shows_drift_and_removes_only_with_prune() {
    let cluster = Secured::start();
    let before = cluster.export();
    let dry = cluster.apply(4, JOBS, "--dry-run").stdout;
    assert!(dry.contains("~ limit ttlMsMax\n    - \"1h\"\n    + \"10m\"\n"), "{dry}");
    assert_eq!(cluster.export(), before);

    let applied = cluster.apply(0, JOBS, "--json").json();
    assert_eq!(
        pairs(&applied["changes"], ["kind", "name"]),
        ["role jobs", "caller a", "caller b", "limit ttlMsMax"]
    );
    assert_eq!(pairs(&applied["kept"], ["kind", "name"]), ["caller admin", "caller spare"]);
    cluster.by("admin", 0, "access token new a --file a");
    assert!(cluster.apply(0, JOBS, "").stdout.ends_with("nothing to change\n"));
    assert!(cluster.by("a", 1, "acquire jobs/1 --ttl 11m --json").stdout.contains("out_of_policy"));
    let denials = |flags| cluster.by("admin", 0, &format!("audit jobs/1 --kind denied {flags}")).stdout;
    until("the denial is recorded", || {
        denials("--caller a --address 127.0.0.1").contains("by a").then_some(())
    });
    assert_eq!([denials("--caller b"), denials("--address 127.0.0.10")], ["", ""]);
    cluster.by("admin", 0, "export all.toml");
    cluster.by("admin", 0, "apply all.toml --dry-run --prune");

    let swapped = JOBS.replace("one", "?").replace("two", "one").replace('?', "two");
    cluster.apply(0, &swapped, "");
    cluster.apply(0, &format!("{swapped}{ADMINS}"), "--dry-run");
    let stray = cluster.apply(4, &swapped, "--dry-run").stdout;
    assert!(stray.contains("caller spare isn't in the file") && !stray.contains("nothing"), "{stray}");
    cluster.by("admin", 4, "apply all.toml --dry-run");
    cluster.by("a", 0, "whoami");

    cluster.apply(0, &before, "--prune");
    assert_eq!(cluster.export(), before);
    cluster.by("a", 1, "whoami");
}

#[test]
fn a_file_that_is_refused_changes_nothing_and_its_dry_run_is_refused_too() {
    let cluster = Secured::start();
    cluster.apply(0, "roles.keys.rules = ['access']\ncallers.clerk.roles = ['keys']", "");
    cluster.by("admin", 0, "access token new clerk --file clerk");
    let before = cluster.export();
    let many: String = (0..5_000).map(|number| format!("callers.c{number}.roles = []\n")).collect();
    for (more, flags, code, message) in [
        ("policy.ttlMsMin = '20m'", "", 1, "ttlMsMax"),
        ("callers.c.roles = ['typo']", "", 2, "no role typo"),
        ("callers.c = { roles = [], identities = ['dns:spare'] }", "", 2, "proves caller spare"),
        ("callers.admin.roles = ['operator']", "", 1, "lock its sender out"),
        (ADMINS.trim().lines().last().unwrap(), "--prune", 1, "lock its sender out"),
        (&many, "", 2, "at most 5000"),
    ] {
        for dry_run in ["--dry-run", ""] {
            let said = cluster.apply(code, &format!("{JOBS}{more}"), &format!("{flags} {dry_run}")).stderr;
            assert!(said.contains(message), "{said}");
        }
    }
    assert!(cluster.apply(4, JOBS, "--dry-run").stdout.ends_with("would apply 4 changes\n"));
    assert!(cluster.by("clerk", 1, "apply file.toml").stderr.contains("right `policy`"));
    assert_eq!(cluster.export(), before);
}

#[test]
fn the_audit_log_has_every_change_of_a_large_file() {
    let cluster = Secured::start();
    let many: String = (0..1_000).map(|number| format!("callers.many{number:0100}.roles = []\n")).collect();
    cluster.apply(0, &format!("{JOBS}{many}"), "");
    let audit = until("the policy's record", || {
        Some(cluster.by("admin", 0, "audit").stdout).filter(|all| all.contains("\"ttlMsMax\":600000"))
    });
    assert_eq!(audit.matches("caller many").count(), 1_000);
}

#[test]
fn only_the_right_audit_shows_who_acquired_a_lock() {
    let cluster = Secured::start();
    cluster.apply(
        0,
        &format!("{JOBS}roles.logs.rules = ['audit prefix jobs/']\ncallers.c.roles = ['logs']"),
        "",
    );
    for caller in ["a", "b", "c"] {
        cluster.by("admin", 0, &format!("access token new {caller} --file {caller}"));
    }
    for (caller, lock) in [("a", "jobs/1"), ("a", "jobs/2 --shared"), ("b", "jobs/2 --shared")] {
        cluster.by(caller, 0, &format!("acquire {lock} --ttl 5m --owner worker-{caller}"));
    }

    let shown =
        cluster.by("admin", 0, "status jobs/1").stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(shown.contains("caller a address 127.0.0.1:"), "{shown}");
    let shared = cluster.by("admin", 0, "status jobs/2 --json").json();
    assert_eq!(pairs(&shared["holders"], ["holder", "caller"]), ["worker-a a", "worker-b b"]);
    let hidden = cluster.by("b", 0, "status jobs/2 --json").stdout;
    assert!(!hidden.contains("caller") && !hidden.contains("address"), "{hidden}");
    assert!(cluster.by("b", 1, "audit jobs/1").stderr.contains("right `audit`"));
    assert!(cluster.by("c", 69, "audit jobs/1").stderr.contains("lacks the records of the other cells"));
}
