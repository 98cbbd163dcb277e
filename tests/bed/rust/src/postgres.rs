//! A real PostgreSQL server for tests, in a temporary directory that is removed when the server ends.
//!
//! It listens only on a Unix socket in that directory, never on a TCP port.

mod session;

pub use session::{Refused, Rows, Session};

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A shell script that runs the server until the script's standard input closes, which happens however the test ends. It then
/// stops the server and removes its directory.
const KEEPER: &str = r#"
exec 3<&0
directory=$1
shift
"$0" -D "$directory/data" -k "$directory" -c listen_addresses= "$@" >>"$directory/log" 2>&1 3<&- &
server=$!
(read -r line <&3; kill -QUIT $server 2>/dev/null) &
wait $server
touch "$directory/ended"
read -r line <&3
rm -rf "$directory"
"#;

/// A running server; its superuser is `postgres`, and everybody who reaches its socket is trusted.
#[derive(Debug)]
pub struct Server {
    keeper: Child,
    directory: tempfile::TempDir,
}

impl Server {
    /// Starts one with these settings besides, as in `max_prepared_transactions=4`, and waits until it answers.
    pub fn start(settings: &[&str]) -> Self {
        let directory = crate::tempdir();
        let identity = Identity::find();
        identity.give(directory.path());
        let data = directory.path().join("data");
        let output = identity
            .command("initdb")
            .arg("-D")
            .arg(&data)
            .args(["-A", "trust", "-U", "postgres", "-E", "UTF8", "--locale=C.UTF-8", "--no-sync"])
            .output()
            .unwrap();
        assert!(output.status.success(), "initdb: {}", String::from_utf8_lossy(&output.stderr));
        let mut keeper = identity.command("sh");
        keeper.arg("-c").arg(KEEPER).arg(program("postgres")).arg(directory.path());
        // A test needs no disk that survives a power cut.
        for setting in ["fsync=off", "max_connections=60"].iter().chain(settings) {
            keeper.args(["-c", setting]);
        }
        let keeper =
            keeper.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let server = Self { keeper, directory };
        server.wait_until_it_answers();
        server
    }

    fn wait_until_it_answers(&self) {
        crate::until("PostgreSQL serves", || {
            assert!(!self.directory.path().join("ended").exists(), "PostgreSQL has ended: {}", self.log());
            Session::open(self.socket(), "postgres", "postgres", "").is_ok()
        });
    }

    /// The directory of its socket: what libpq takes as `PGHOST`.
    pub fn socket(&self) -> &Path {
        self.directory.path()
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap_or_default()
    }

    /// A new, empty database.
    pub fn database(&self, name: &str) -> Database {
        self.session("postgres").run(&format!("CREATE DATABASE {name}"));
        Database { socket: self.socket().to_owned(), name: name.to_owned() }
    }

    fn session(&self, database: &str) -> Session {
        Session::open(self.socket(), database, "postgres", "").unwrap()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The supervising script sees the end of its input, and stops the server.
        drop(self.keeper.stdin.take());
        drop(self.keeper.wait());
    }
}

/// One database of a server.
#[derive(Clone, Debug)]
pub struct Database {
    socket: PathBuf,
    name: String,
}

impl Database {
    /// A session of the superuser.
    pub fn session(&self) -> Session {
        self.session_with("postgres", "")
    }

    /// A session of this role, with these options as they stand in `PGOPTIONS`.
    pub fn session_with(&self, role: &str, options: &str) -> Session {
        Session::open(&self.socket, &self.name, role, options).unwrap()
    }

    /// A program of PostgreSQL's that connects to this database as the superuser, by libpq's environment.
    pub fn command(&self, program_name: &str) -> Command {
        let mut command = Command::new(program(program_name));
        command.envs(self.environment()).stdin(Stdio::null());
        command
    }

    /// The environment variables that make libpq connect to this database.
    pub fn environment(&self) -> [(&'static str, String); 4] {
        [
            ("PGHOST", self.socket.to_str().unwrap().to_owned()),
            ("PGDATABASE", self.name.clone()),
            ("PGUSER", "postgres".to_owned()),
            ("PGOPTIONS", String::new()),
        ]
    }
}

/// A program of PostgreSQL's: Debian keeps those of the server off the path.
pub fn program(name: &str) -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let programs = versions.map(|version| version.path().join("bin").join(name));
    programs.filter(|program| program.is_file()).max().unwrap_or_else(|| PathBuf::from(name))
}

/// Who the server runs as: it refuses to run as root.
enum Identity {
    Own,
    Other { user: u32, group: u32 },
}

impl Identity {
    fn find() -> Self {
        let is_root = fs::metadata("/proc/self").unwrap().uid() == 0;
        if !is_root {
            return Self::Own;
        }
        let accounts = fs::read_to_string("/etc/passwd").unwrap();
        let ids = |name: &str| {
            let mut fields = accounts
                .lines()
                .map(|line| line.split(':'))
                .find_map(|mut fields| (fields.next() == Some(name)).then_some(fields))?;
            Some((fields.nth(1)?.parse().ok()?, fields.next()?.parse().ok()?))
        };
        let (user, group) = ids("postgres").or_else(|| ids("nobody")).unwrap();
        Self::Other { user, group }
    }

    fn give(&self, directory: &Path) {
        if let Self::Other { user, group } = *self {
            std::os::unix::fs::chown(directory, Some(user), Some(group)).unwrap();
        }
        // The clients are other users than the server.
        fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn command(&self, name: &str) -> Command {
        let mut command = Command::new(program(name));
        if let Self::Other { user, group } = *self {
            std::os::unix::process::CommandExt::uid(&mut command, user);
            std::os::unix::process::CommandExt::gid(&mut command, group);
        }
        // Not the caller's directory, which that user may not enter, nor its locale, which changes the messages.
        command.current_dir("/").env("LC_ALL", "C");
        command
    }
}
