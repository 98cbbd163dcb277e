//! `--cron`, `--every` and `--at-least`: a fleet does a job once, and exit code 0 means that it is done.

use crate::protocols::wrappers::{SLEEPER, Wrapped};
use kunci_harness::processes::Ran;
use kunci_harness::server::{Server, exec, finish, kunci, run, signal, until};
use std::path::Path;
use std::process::Child;
use std::time::Duration;

/// The ways to write a job that stands by.
const STANDING_BY: [&str; 5] = [
    "--cron @yearly",
    "--every 1d",
    "--try --skip-ok --at-least 2h",
    "--skip-ok --at-least 2h",
    "--at-least 2h --wait 1d",
];

/// A run of the job `r`, which exits with the code that is written to its file `code`.
fn begin_run(server: &Server, options: &str) -> Wrapped {
    let script = "echo $PPID > pids; until [ -s code ]; do sleep 0.01; done; exit $(< code)";
    let wrapped = Wrapped::start(server, &format!("exec r {options}"), script);
    wrapped.numbers("pids", 1);
    wrapped
}

fn end_run(run: &Wrapped, code: u8) {
    std::fs::write(run.directory.path().join("code"), code.to_string()).unwrap();
}

/// Starts the job `r`, and waits until it has this place in the queue.
fn stand_by(server: &Server, protocol: &str, options: &str, place: usize) -> Child {
    let mut command = kunci(&format!("exec r {options}"));
    let standby = command.args(server.option(protocol)).args(["--", "echo", "sent"]).spawn().unwrap();
    until("it stands by", || server.status("r")["queueLength"] == place);
    standby
}

#[track_caller]
fn assert_quiet_success(ran: &Ran, printed: &str) {
    assert_eq!((ran.code, ran.stdout.as_str(), ran.stderr.as_str()), (Some(0), printed, ""), "{ran:?}");
}

#[track_caller]
fn assert_not_run(ran: &Ran, code: i32, why: &str) {
    assert!(ran.code == Some(code) && ran.stdout.is_empty() && ran.stderr.contains(why), "{ran:?}");
}

#[test]
fn one_standby_takes_a_failed_run_over_and_the_others_leave_quietly() {
    let server = Server::start();
    for (options, protocol) in STANDING_BY.into_iter().zip(["native", "http"].into_iter().cycle()) {
        let options = &format!("{options} --retry-after 10ms");
        let first = begin_run(&server, options);
        let [second, third] = [1, 2].map(|place| stand_by(&server, protocol, options, place));
        // A plain lock would have named its holder by now.
        std::thread::sleep(Duration::from_millis(700));

        end_run(&first, 3);

        assert_eq!(finish(first.process).code, Some(3), "{options}");
        assert_quiet_success(&finish(second), "sent\n");
        assert_quiet_success(&finish(third), "");
        assert_quiet_success(&server.ask(protocol, &format!("exec r {options} -- echo late")), "");
        server.done("jobs remove r");
    }
}

#[test]
fn a_standby_takes_over_from_a_machine_that_has_died() {
    let server = Server::start();
    let first = Wrapped::start(&server, "exec r --every 1d --ttl 8s", SLEEPER);
    first.numbers("pids", 1);
    let second = stand_by(&server, "native", "--every 1d --retry-after 0s", 1);

    signal(first.process.id(), "KILL");

    finish(first.process);
    assert_quiet_success(&finish(second), "sent\n");
}

#[test]
fn a_standby_takes_over_from_a_run_that_has_stopped_cleanly_when_it_was_told_to() {
    let server = Server::start();
    let script = "trap 'exit 0' TERM; echo $$ > pids; read -t 600 <> <(:)";
    let first = Wrapped::start(&server, "exec r --every 1d --signal-to command", script);
    first.numbers("pids", 1);
    let second = stand_by(&server, "native", "--every 1d --retry-after 0s", 1);

    signal(first.process.id(), "TERM");

    assert_not_run(&finish(first.process), 76, "told to stop, so the job isn't done");
    assert_quiet_success(&finish(second), "sent\n");
}

#[test]
fn a_job_that_does_not_stand_by_exits_with_0_only_when_it_is_done() {
    let server = Server::start();
    let first = begin_run(&server, "--every 1d");
    let tries = ["--every 1d --try", "--every 1d --try --skip-ok --fail-if-busy"];
    let start = |options| run(&mut exec(&server, "r", options, "echo sent"));
    for options in tries {
        assert_not_run(&start(options), 75, "the job isn't done: held by");
    }
    assert_not_run(
        &start("--every 1d --skip-ok --wait 10ms"),
        75,
        "the job isn't done, and the wait is over",
    );

    end_run(&first, 0);

    assert_quiet_success(&finish(first.process), "");
    for options in tries {
        assert_quiet_success(&start(options), "");
    }
    assert_not_run(&start("--try"), 75, "done as a job for another");
}

#[test]
fn a_standby_of_a_run_that_hangs_gives_up_when_the_period_is_over() {
    let server = Server::start();
    let hanging = begin_run(&server, "--every 1s");
    for protocol in ["native", "http"] {
        let ran = server.ask(protocol, "exec r --every 1s --try --skip-ok -- echo sent");
        assert_not_run(&ran, 75, "the time to stand by is over: held by");
    }
    end_run(&hanging, 1);
    finish(hanging.process);
}

#[test]
fn a_closed_name_fails_every_start_at_once() {
    let server = Server::start();
    server.done("close r --reason drill");
    for options in STANDING_BY {
        assert_not_run(&run(&mut exec(&server, "r", options, "echo sent")), 75, "drill");
    }
}

#[test]
fn a_job_without_attempts_fails_until_it_is_opened() {
    let server = Server::start();
    let first = begin_run(&server, "--every 1d --attempts 1");
    let second = stand_by(&server, "native", "--every 1d --attempts 1", 1);

    end_run(&first, 1);

    finish(first.process);
    assert_not_run(&finish(second), 75, "only attempt in this period has failed; `kunci jobs show RESOURCE`");
    server.done("open r");
    let fail = |name| run(&mut exec(&server, name, "--every 1d --retry-after 0s", "exit 9")).code;
    assert_eq!(["r"; 2].map(fail), [9, 75].map(Some), "the period keeps its one attempt");
    assert_eq!(["other"; 4].map(fail), [9, 9, 9, 75].map(Some));
}

#[test]
fn a_success_is_reported_through_an_outage() {
    let server = Server::start();
    let first = begin_run(&server, "--every 1d --ttl 10m");
    server.pause();
    end_run(&first, 0);

    // That is longer than the 5 s for which other releases are repeated.
    let server = server.restarted(Duration::from_secs(7));

    assert_quiet_success(&finish(first.process), "");
    assert_quiet_success(&run(&mut exec(&server, "r", "--every 1d --try", "echo again")), "");
}

#[test]
fn a_success_that_is_not_recorded_is_said_and_is_no_exit_code_0() {
    let server = Server::start();
    let kill_node = format!("kill -9 {}", server.pid());

    let ran = run(&mut exec(&server, "r", "--every 1d --ttl 8s", &kill_node));

    assert_not_run(&ran, 76, "the job r has succeeded, but that couldn't be recorded, so it may run again");
}

#[test]
fn term_ends_the_report_of_a_success() {
    let server = Server::start();
    let first = begin_run(&server, "--every 1d --ttl 1h");
    let reaper = first.numbers("pids", 1)[0];
    signal(server.pid(), "KILL");
    end_run(&first, 0);
    until("exec has seen the command end", || !Path::new(&format!("/proc/{reaper}")).exists());

    let mut process = first.process;
    until("exec ends", || {
        signal(process.id(), "TERM");
        process.try_wait().unwrap().is_some()
    });

    assert_not_run(&finish(process), 76, "has succeeded, but a signal came");
}

#[test]
fn a_bad_schedule_is_refused_with_what_to_write() {
    let server = Server::start();
    server.done("policy closeMsMax=10m");
    for (options, code, why) in [
        ("--every 0s", 2, "expected at least 1s"),
        ("--every 999ms", 2, "expected at least 1s"),
        ("--every 60", 2, "write `60s`"),
        ("--every daily", 2, "a number and a unit"),
        ("--every 1M", 2, "@monthly for a month"),
        ("--every 1month", 2, "@monthly for a month"),
        ("--every 1m --at-least 1m", 2, "keep only --every"),
        ("--cron 0 5 1 1 1", 2, "in quotes, such as --cron '0 5 * * *'"),
        ("--cron @daily --every 1d", 2, "keep only --cron"),
        ("--cron @nightly", 2, "--cron: the cron expression @nightly can't be used: expected @hourly"),
        ("--cron @daily --tz Berlin", 2, "--tz: the time zone Berlin is unknown"),
        ("--every 1d --tz UTC", 2, "add --cron"),
        ("--attempts 2", 2, "add its --cron, --every or --at-least"),
        ("--again", 2, "add its --cron, --every or --at-least"),
        ("--every 1m --retry-after 11m", 77, "--retry-after is 11m00s, expected at most 10m00s"),
        ("--every 1m --attempts 0", 2, "expected 1 to 1000"),
        ("--every 1m --attempts 1001", 2, "expected 1 to 1000"),
        ("--every 1m --shared", 2, "leave out --shared"),
        ("--at-least 1m --permits 1/2", 2, "leave out --shared and --permits"),
        ("other --every 1m", 2, "a job has 2 resources: expected one"),
        ("other --at-least 1m", 2, "take further locks inside the job"),
        ("--every 11m", 77, "--every is 11m00s, expected at most 10m00s"),
        ("--skip-ok --at-least 11m", 77, "--at-least is 11m00s, expected at most 10m00s"),
    ] {
        assert_not_run(&run(&mut exec(&server, "r", options, "echo sent")), code, why);
    }
}

#[test]
fn a_run_learns_its_scheduled_time_in_the_zone_of_its_machine_or_of_its_option() {
    let server = Server::start();
    for (name, variables, option, offset) in [
        ("a", &[("TZ", "Asia/Kolkata")][..], "", "+05:30"),
        ("b", &[("TZ", ":/usr/share/zoneinfo/Asia/Tokyo")], "", "+09:00"),
        ("c", &[("TZ", "Asia/Kolkata"), ("CRON_TZ", "UTC")], "", "Z"),
        ("d", &[("TZ", "Asia/Kolkata")], "--tz America/Lima", "-05:00"),
    ] {
        let mut command =
            exec(&server, name, &format!("--cron @yearly {option}"), "echo ${KUNCI_SCHEDULED_AT#????}");
        assert_quiet_success(
            &run(command.envs(variables.iter().copied())),
            &format!("-01-01T00:00:00{offset}\n"),
        );
    }
    assert_not_run(
        &run(exec(&server, "e", "--cron @daily", "echo sent").env("TZ", "CET-1")),
        2,
        "so give --tz",
    );
}

#[test]
fn only_again_repeats_a_job_that_is_done() {
    let server = Server::start();
    let start = |options| run(&mut exec(&server, "r", options, "echo sent"));
    assert_quiet_success(&start("--every 1d"), "sent\n");

    server.done("close r --reason drill");
    assert!(server.done("jobs show r").stdout.contains("drill"));
    server.done("open r");

    assert_quiet_success(&start("--every 1d"), "");
    assert_not_run(
        &start("--every 2d"),
        75,
        "the schedule every 2d, but the job has just succeeded by the schedule every 1d",
    );
    assert_quiet_success(&start("--every 1d --again"), "sent\n");
    assert_quiet_success(&start("--every 1d"), "");
}

#[test]
fn the_record_says_why_each_run_has_failed() {
    let server = Server::start();
    let job = "--every 1d --attempts 9 --retry-after 0s";
    assert_eq!(
        ["exit 3", "kill -9 $$"].map(|script| run(&mut exec(&server, "r", job, script)).code),
        [3, 137].map(Some)
    );
    assert_not_run(&server.ask("http", &format!("exec r {job} -- ./missing")), 127, "./missing isn't there");
    let token = server.done(&format!("acquire r {job} --json")).json()["fencingToken"].take();
    server.done(&format!("force-release r --token {token} --reason stuck --now"));

    let shown = server.done("jobs show r").stdout;

    let causes: Vec<_> = shown
        .lines()
        .skip_while(|line| !line.starts_with("BEGAN"))
        .filter_map(|line| Some(line.split_once("failed: ")?.1))
        .collect();
    let expected = [
        "an operator forced it: stuck",
        "its command couldn't be started: ./missing isn't there",
        "ended by signal 9 (KILL)",
        "exit code 3",
    ];
    assert_eq!(causes, expected, "{shown}");
}

#[test]
fn the_records_under_a_prefix_are_removed_unless_they_are_in_use() {
    let server = Server::start();
    for name in ["tmp/1", "tmp/2", "tmq"] {
        server.done(&format!("exec {name} --every 1d -- true"));
    }
    server.done("acquire tmp/3 --every 1d --ttl 10m");

    let ran = server.ask("http", "jobs remove tmp/ --prefix --json");

    assert_eq!(
        (ran.code, ran.json()),
        (Some(1), serde_json::json!({ "removed": 2, "inUse": ["tmp/3"] })),
        "{ran:?}"
    );
    assert_eq!(server.done("jobs --json").json()["jobs"].as_array().unwrap().len(), 2);
}

#[test]
fn a_script_starts_a_job_with_acquire_and_reports_it_with_release() {
    let server = Server::start();
    for outcome in ["", "--done"] {
        let grant = server.done("acquire r --every 1d --ttl 10m --json").json();
        server.done(&format!("release r {} {outcome}", grant["leaseId"].as_str().unwrap()));
    }
    let ran = server.ask("native", "acquire r --every 1d --json");
    assert_eq!((ran.code, ran.json()["code"].as_str()), (Some(1), Some("done")), "{ran:?}");
}

#[test]
fn a_release_with_a_closing_time_within_the_policy_makes_the_job_done() {
    let server = Server::start();
    server.done("policy closeMsMax=10m");
    let lease = server.hold("--ttl 10m")["leaseId"].as_str().unwrap().to_owned();
    let ran = server.ask("native", &format!("release r {lease} --at-least 11m"));
    assert!(ran.code == Some(1) && server.status("r")["held"] == true, "{ran:?}");

    server.done(&format!("release r {lease} --at-least 10m"));

    assert_quiet_success(&run(&mut exec(&server, "r", "--every 10m", "echo sent")), "");
}

#[test]
fn the_time_of_at_least_counts_from_the_grant() {
    let server = Server::start();
    for _ in 0..2 {
        assert_quiet_success(
            &run(&mut exec(&server, "r", "--at-least 300ms", "sleep 0.4; echo sent")),
            "sent\n",
        );
    }
}
