//! `kunci exec`, called the wrapper here, on a terminal: keys, job control, pipelines, hanging up.

use kunci_harness::fake::Fake;
use kunci_harness::fake::commands::{finish, is_alive, pids, signal, until};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use std::fs::{File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

/// Prints the id of the wrapper, which is the parent of the command's reaper.
const PRINT_WRAPPER: &str = r#"cut -d" " -f4 /proc/$PPID/stat"#;

/// A program in a session of its own, on a terminal whose keys a test presses.
struct Session {
    keys: File,
    leader: Child,
}

impl Session {
    /// The wrapper itself leads the session, as in a container or under `ssh -t`: there is no job control.
    fn start(fake: &Fake, ttl: &str, script: &str) -> Self {
        Self::lead(fake, &[env!("CARGO_BIN_EXE_kunci"), "exec", "--ttl", ttl, "r", "--", "sh", "-c", script])
    }

    /// An interactive shell leads the session. In that shell `$kunci` is the binary.
    fn shell(fake: &Fake) -> Self {
        Self::lead(fake, &["bash", "--norc", "--noprofile", "--noediting", "-i"])
    }

    fn lead(fake: &Fake, words: &[&str]) -> Self {
        let keys: OwnedFd = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
        grantpt(&keys).unwrap();
        unlockpt(&keys).unwrap();
        let name = ptsname(&keys, Vec::new()).unwrap().into_string().unwrap();
        let terminal = OpenOptions::new().read(true).write(true).open(name).unwrap();
        let mut command = Command::new("setsid");
        command.args(["--ctty", "env", "--default-signal"]).args(words);
        command.env("KUNCI_ENDPOINTS", fake.url());
        command.env("kunci", env!("CARGO_BIN_EXE_kunci")).env("HISTFILE", "");
        command.stdin(terminal.try_clone().unwrap()).stdout(terminal.try_clone().unwrap());
        let leader = command.stderr(terminal).spawn().unwrap();
        Self { keys: keys.into(), leader }
    }

    /// A shell that is starting a command (vfork) can't be stopped, so a script that gets Ctrl-Z waits in its built-in `read`.
    fn press(&mut self, keys: &str) {
        self.keys.write_all(keys.as_bytes()).unwrap();
    }

    /// The text on the terminal so far.
    fn screen(&mut self) -> String {
        let mut bytes = [0; 4096];
        let count = self.keys.read(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes[..count]).into_owned()
    }
}

/// Closes the terminal, which ends the shell.
fn hang_up(session: Session) {
    drop(session.keys);
    finish(session.leader);
}

fn text(file: &Path) -> String {
    std::fs::read_to_string(file).unwrap_or_default()
}

fn state(pid: u32) -> Option<char> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(')').and_then(|(_, rest)| rest.trim().chars().next())
}

fn sleeper(file: &Path, seconds: &str) -> String {
    format!("echo $$ >> {}; sleep {seconds}; exit 5", file.display())
}

#[test]
fn the_command_reads_the_terminal_and_gets_ctrl_c_once() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let file = directory.path().join("pids");
    let script = format!(
        "trap 'n=$((n+1))' INT; read word; test \"$word\" = yes || exit 1; echo $$ >> {}; \
         until [ $n ]; do sleep 0.02; done; sleep 0.2; exit $((40+n))",
        file.display()
    );
    let mut session = Session::start(&fake, "10m", &script);
    until("it holds", || !fake.is_free());
    session.press("yes\n");
    pids(&file, 1);
    session.press("\x03");
    assert_eq!(finish(session.leader).code, Some(41));
    assert!(fake.is_free());
}

/// The lock is kept, and the command goes on where it was.
#[test]
fn ctrl_z_stops_command_and_wrapper_and_going_on_in_time_harms_nothing() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let (file, code) = (directory.path().join("pids"), directory.path().join("code"));
    let mut session = Session::shell(&fake);
    session.press(&format!(
        "$kunci exec --ttl 10m r -- sh -c 'echo $$ >> {0}; {PRINT_WRAPPER} >> {0}; read x; exit 5'; echo $? >> {1}\n",
        file.display(),
        code.display()
    ));
    let both = pids(&file, 2);
    session.press("\x1a");
    until("both are stopped", || both.iter().all(|pid| state(*pid) == Some('T')));
    session.press(&format!("fg; echo $? >> {}\n\n", code.display()));
    until("it ends with its own code", || text(&code).ends_with("5\n"));
    assert!(fake.is_free());
    hang_up(session);
}

/// A stopped wrapper can't kill the command at the deadline, so its reaper does. The system tests check the exact moment, because that
/// needs a priority which only root can give.
#[test]
fn a_command_stopped_by_ctrl_z_is_killed_at_the_end_of_its_lease_and_never_goes_on() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let (file, code) = (directory.path().join("pids"), directory.path().join("code"));
    let mut session = Session::shell(&fake);
    session.press(&format!(
        "$kunci exec --ttl 8s r -- sh -c 'echo $$ >> {0}; sh -c \"echo \\$\\$ >> {0}; read x\"; echo on >> {0}'\n",
        file.display()
    ));
    let both = pids(&file, 2);
    session.press("\x1a");
    until("they are stopped", || both.iter().all(|pid| state(*pid) == Some('T')));
    until("they are dead", || !both.iter().any(|pid| is_alive(*pid)));
    session.press(&format!("fg; echo $? >> {}\n", code.display()));
    until("the wrapper says that the lock is lost", || text(&code) == "76\n");
    assert!(!text(&file).contains("on"), "{}", text(&file));
    hang_up(session);
}

/// `ssh`, `sudo` and `psql` ask for passwords on the terminal, wherever their input and output go.
#[test]
fn a_command_asks_on_the_terminal_wherever_its_input_and_output_go() {
    let ask =
        "stty -echo </dev/tty; read word </dev/tty; stty echo </dev/tty; test \"$word\" = yes && echo done";
    for (way, input) in [
        ("$kunci exec r -- sh ASK | tee FILE", "/dev/tty"),
        ("$kunci exec r -- sh ASK </dev/null >FILE", "/dev/null"),
        ("true | $kunci exec r -- sh ASK 2>&1 | cat >FILE", "a pipe"),
        // The inner `sh` has no job control.
        ("sh -c '$kunci exec r -- sh ASK | cat >FILE'", "/dev/tty"),
        ("sh -c '$kunci exec r -- sh ASK >FILE & wait'", "/dev/null"),
    ] {
        let fake = Fake::start();
        let directory = kunci_harness::tempdir();
        let (script, file) = (directory.path().join("ask"), directory.path().join("file"));
        std::fs::write(&script, ask).unwrap();
        let line = way.replace("ASK", script.to_str().unwrap()).replace("FILE", file.to_str().unwrap());
        let mut session = Session::shell(&fake);
        session.press(&format!("{line}\n"));
        until("it holds", || !fake.is_free());
        session.press("yes\n");
        until(&format!("{way} (input from {input})"), || text(&file) == "done\n");
        until("the lock is given back", || fake.is_free());
        hang_up(session);
    }
}

#[test]
fn ctrl_c_and_term_end_a_command_in_a_pipeline_that_reads_the_terminal() {
    for (end, codes) in [("\x03", "130 0"), ("TERM", "143 0")] {
        let fake = Fake::start();
        let directory = kunci_harness::tempdir();
        let (file, code) = (directory.path().join("pids"), directory.path().join("code"));
        let mut session = Session::shell(&fake);
        session.press(&format!(
            "$kunci exec r -- sh -c 'echo $PPID >> {0}; read x' | (trap \"\" INT; cat); echo ${{PIPESTATUS[@]}} >> {1}\n",
            file.display(),
            code.display()
        ));
        let wrapper = pids(&file, 1)[0];
        if end == "TERM" {
            signal(wrapper, end);
        } else {
            session.press(end);
        }
        // After Ctrl-C the shell skips the rest of the line.
        until("the lock is given back", || fake.is_free() && !is_alive(wrapper));
        if end == "TERM" {
            until("the wrapper ends by it", || text(&code) == format!("{codes}\n"));
        }
        hang_up(session);
    }
}

/// A job in the background stops when it reads the terminal, as without a lock; `fg` gives it the terminal.
#[test]
fn a_job_in_the_background_reads_the_terminal_once_it_is_in_the_foreground() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let (file, word) = (directory.path().join("pids"), directory.path().join("word"));
    let mut session = Session::shell(&fake);
    session.press(&format!(
        "$kunci exec r -- sh -c 'echo $$ >> {0}; {PRINT_WRAPPER} >> {0}; read x; echo $x > {1}' &\n",
        file.display(),
        word.display()
    ));
    let both = pids(&file, 2);
    until("both are stopped", || both.iter().all(|pid| state(*pid) == Some('T')));
    session.press("fg\n");
    session.press("yes\n");
    until("it has read", || text(&word) == "yes\n");
    until("the lock is given back", || fake.is_free());
    hang_up(session);
}

/// A shell under a lock may put its jobs into groups of their own; they still belong to the command.
#[test]
fn jobs_of_an_interactive_shell_under_a_lock_are_waited_for_until_ctrl_c() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let file = directory.path().join("pids");
    let mut session = Session::shell(&fake);
    session.press("$kunci exec r -- bash --norc --noprofile --noediting -i\n");
    until("it holds", || !fake.is_free());
    session.press(&format!("trap '' HUP; sleep 1000 & echo $! >> {}\n", file.display()));
    let job = pids(&file, 1)[0];
    if cfg!(portable) {
        // A new group has to be seen before its parent ends.
        std::thread::sleep(Duration::from_millis(1500));
    }
    session.press("exit\n");
    let mut screen = String::new();
    while !screen.contains(&format!("waiting for the processes that it left: {job}")) {
        screen += &session.screen();
    }
    session.press("\x03");
    until("the lock is given back", || {
        let is_free = fake.is_free();
        assert!(!is_free || !is_alive(job), "given back while a job lives");
        is_free
    });
    hang_up(session);
}

/// Without job control nobody could continue the wrapper, so it isn't stopped, and tells the user how to continue the
/// command.
#[test]
fn a_command_that_is_stopped_without_job_control_keeps_its_lock_and_hears_term() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let file = directory.path().join("pids");
    let mut session = Session::start(&fake, "9s", &sleeper(&file, "1000"));
    let command = pids(&file, 1)[0];
    signal(command, "STOP");
    until("the command is stopped", || state(command) == Some('T'));
    let renewals = fake.requests("renew").len();
    until("the lease is renewed twice more", || fake.requests("renew").len() >= renewals + 2);
    let said = session.screen();
    assert!(
        said.contains(&format!(
            "the command is stopped and keeps the lock on r; to go on: kill -CONT {command}"
        )),
        "{said}"
    );
    signal(session.leader.id(), "TERM");
    assert_eq!(finish(session.leader).code, Some(143));
    assert!(fake.is_free() && !is_alive(command));
}

#[test]
#[cfg_attr(portable, ignore = "the command has the terminal")]
fn ctrl_z_during_the_wait_for_what_the_command_left_stops_the_wrapper_too() {
    let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
    let file = directory.path().join("pids");
    let mut session = Session::shell(&fake);
    session.press(&format!(
        "$kunci exec --ttl 10m r -- sh -c '{PRINT_WRAPPER} >> {0}; sleep 600 & echo $! >> {0}'\n",
        file.display()
    ));
    let both = pids(&file, 2);
    let mut screen = String::new();
    while !screen.contains("waiting for the processes that it left") {
        screen += &session.screen();
    }
    session.press("\x1a");
    until("both are stopped", || both.iter().all(|pid| state(*pid) == Some('T')));
    session.press("fg\n");
    until("both go on", || both.iter().all(|pid| state(*pid) == Some('S')));
    session.press("\x03");
    until("the lock is given back", || fake.is_free());
    hang_up(session);
}

#[test]
fn closing_the_terminal_ends_the_command_and_releases_the_lock() {
    let fake = Fake::start();
    let directory = kunci_harness::tempdir();
    let file = directory.path().join("pids");
    let session = Session::start(&fake, "10m", &sleeper(&file, "1000"));
    let command = pids(&file, 1)[0];
    drop(session.keys);
    assert_eq!(finish(session.leader).code, Some(129));
    assert!(!is_alive(command));
    assert!(fake.is_free());
}

#[test]
#[cfg_attr(portable, ignore = "`kunci guard` needs Linux")]
fn a_guardian_stops_and_goes_on_with_its_program() {
    let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
    let (file, word) = (directory.path().join("pids"), directory.path().join("word"));
    let mut session = Session::shell(&fake);
    session.press(&format!(
        "$kunci guard -- sh -c 'echo $$ >> {0}; {PRINT_WRAPPER} >> {0}; read x; echo $x > {1}' &\n",
        file.display(),
        word.display()
    ));
    let both = pids(&file, 2);
    let are_in = |wanted| both.iter().all(|pid| state(*pid) == Some(wanted));
    for keys in ["\x1a", "yes\n"] {
        until("both are stopped", || are_in('T'));
        session.press("fg\n");
        until("both go on", || are_in('S'));
        session.press(keys);
    }
    until("it has read", || text(&word) == "yes\n");
    hang_up(session);
}

/// The command dies together with the wrapper, so its child looks like a daemon.
#[test]
#[cfg_attr(portable, ignore = "only a subreaper finds every daemon")]
fn kill_to_the_job_ends_a_child_in_another_session() {
    let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
    let file = directory.path().join("pids");
    let script = format!("setsid sh -c '{}' & read x; kill -s KILL 0", sleeper(&file, "600"));
    let mut session = Session::start(&fake, "5m", &script);
    let child = pids(&file, 1)[0];
    session.press("\n");
    assert_eq!(finish(session.leader).code, None);
    until("the child is dead", || !is_alive(child));
}

/// `timeout` leaves the terminal's process group.
#[test]
#[cfg_attr(portable, ignore = "the command has the terminal")]
fn ctrl_c_reaches_a_command_under_timeout() {
    for wrapper in ["exec r", "guard"] {
        let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
        let file = directory.path().join("pids");
        let line = format!("exec $kunci {wrapper} -- timeout 1h sh -c '{}'", sleeper(&file, "600"));
        let mut session = Session::lead(&fake, &["sh", "-c", &line.replace("; sleep", "; exec sleep")]);
        pids(&file, 1);
        session.press("\x03");
        assert_eq!(finish(session.leader).code, Some(130), "{wrapper}");
    }
}

#[test]
#[cfg_attr(portable, ignore = "only a subreaper finds every daemon")]
fn ctrl_c_at_a_runner_ends_its_task_in_another_session_whatever_the_exit_code() {
    for (code, expected) in [(0, 76), (1, 1)] {
        let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
        let file = directory.path().join("pids");
        let script = format!("trap 'exit {code}' INT; setsid sh -c '{}' & wait", sleeper(&file, "600"));
        let mut session = Session::start(&fake, "5m", &script);
        let task = pids(&file, 1)[0];
        session.press("\x03");
        assert_eq!((finish(session.leader).code, is_alive(task)), (Some(expected), false));
    }
}

/// Fields 5 and 8 of `stat` are the process's group and the terminal's.
#[test]
fn the_command_starts_in_the_foreground_and_its_script_reads_the_terminal_afterwards() {
    let script =
        r#"$kunci exec r -- sh -c 'set -- $(cat /proc/$$/stat); test $5 = $8' && read code && exit $code"#;
    let fake = Fake::start();
    let mut session = Session::lead(&fake, &["sh", "-c", script]);
    session.press("7\n");
    assert_eq!(finish(session.leader).code, Some(7));
}

#[test]
fn ctrl_z_stops_the_script_around_the_wrapper_too() {
    let (fake, directory) = (Fake::start(), kunci_harness::tempdir());
    let (script, file) = (directory.path().join("script"), directory.path().join("pids"));
    let lines = format!(
        "echo $$ >> {0}; $kunci exec r -- sh -c 'echo $$ >> {0}; {PRINT_WRAPPER} >> {0}; read x; exit $x'; echo $? >> {0}",
        file.display()
    );
    std::fs::write(&script, lines).unwrap();
    let mut session = Session::shell(&fake);
    session.press(&format!("sh {}\n", script.display()));
    let all = pids(&file, 3);
    session.press("\x1a");
    until("all are stopped", || all.iter().all(|pid| state(*pid) == Some('T')));
    session.press("fg\n");
    session.press("7\n");
    assert_eq!(pids(&file, 4)[3], 7);
    hang_up(session);
}
