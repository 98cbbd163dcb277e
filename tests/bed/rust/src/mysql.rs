//! A real MariaDB or MySQL server for tests, which listens on a Unix socket in a temporary directory.
//!
//! It is Debian's MariaDB, unless `KUNCI_MYSQL_BIN` names a directory with MySQL's server and client programs.

mod connection;

pub use connection::Connection;

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A shell script that runs the server until the script's standard input closes, which happens however the test ends.
const KEEPER: &str = r#""$@" >"$0/log" 2>&1 & read -r line; kill -KILL $!; wait; rm -rf "$0""#;

/// Small, and with no disk that survives a power cut.
const SETTINGS: &str = "--innodb-buffer-pool-size=16M --loose-innodb-log-file-size=4M --innodb-use-native-aio=0 \
    --innodb-flush-log-at-trx-commit=0 --sync-binlog=0";

/// A running server with a binary log. Its user `root` has no password.
#[derive(Debug)]
pub struct Mysqld {
    keeper: Child,
    directory: tempfile::TempDir,
}

fn mysql_programs() -> Option<PathBuf> {
    std::env::var_os("KUNCI_MYSQL_BIN").map(PathBuf::from)
}

impl Mysqld {
    /// Starts one, and waits until it answers.
    pub fn start() -> Self {
        Self::start_with(&[])
    }

    /// The same with further options of the server, which override the usual ones.
    pub fn start_with(settings: &[&str]) -> Self {
        let directory = crate::tempdir();
        let home = directory.path().display();
        // A starting server deletes all temporary tables in its `tmpdir`, also those of other servers.
        let places =
            ["--no-defaults".to_owned(), format!("--datadir={home}/data"), format!("--tmpdir={home}")];
        let options: Vec<_> = places.iter().map(String::as_str).chain(SETTINGS.split(' ')).collect();
        let (mysqld, setup, setup_options) = match mysql_programs() {
            Some(programs) => (programs.join("mysqld"), programs.join("mysqld"), "--initialize-insecure"),
            None => (
                "/usr/sbin/mariadbd".into(),
                "mariadb-install-db".into(),
                "--auth-root-authentication-method=normal --skip-test-db --skip-name-resolve",
            ),
        };
        let output = Command::new(setup).args(&options).args(setup_options.split(' ')).output().unwrap();
        assert!(output.status.success(), "create the data directory: {output:?}");
        let mut keeper = Command::new("sh");
        keeper.args(["-c", KEEPER]).arg(directory.path()).arg(mysqld).args(options);
        // The server ignores `--user` unless root starts it.
        keeper.args(["--user=root", "--skip-networking", "--loose-mysqlx=0", "--log-bin=binlog"]);
        keeper.arg(format!("--socket={home}/socket")).args(settings);
        let keeper =
            keeper.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let server = Self { keeper, directory };
        crate::until("the database serves", || Connection::open(&server.socket(), "root").is_ok());
        server
    }

    /// Starts one, and installs the fence.
    pub fn fenced() -> Self {
        let server = Self::start();
        let output = server.kunci(&["fence", "mysql", "install"]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        server
    }

    pub fn socket(&self) -> PathBuf {
        self.directory.path().join("socket")
    }

    pub fn root(&self) -> Connection {
        Connection::open(&self.socket(), "root").unwrap()
    }

    pub fn is_mariadb(&self) -> bool {
        self.root().run("SELECT VERSION()").contains("MariaDB")
    }

    /// One of this server's client programs, by its names in MariaDB and in MySQL. It connects as `root`.
    pub fn client(&self, mariadb: &str, mysql: &str) -> Command {
        let program =
            mysql_programs().map_or_else(|| PathBuf::from(mariadb), |programs| programs.join(mysql));
        let mut client = Command::new(program);
        client.args(["--no-defaults", "--user=root", "--host=localhost", "--protocol=socket", "--socket"]);
        client.arg(self.socket());
        client
    }

    /// Runs a script as `root` through the server's own client, which knows `DELIMITER`.
    pub fn run_script(&self, script: &str) {
        let path = self.directory.path().join("script.sql");
        std::fs::write(&path, script).unwrap();
        let output =
            self.client("mariadb", "mysql").stdin(std::fs::File::open(path).unwrap()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// `kunci` with these arguments, followed by the options that lead this server's client to it and to no other.
    pub fn kunci(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(crate::program());
        command.args(arguments).args([
            "--",
            "--no-defaults",
            "--user=root",
            "--host=localhost",
            "--protocol=socket",
        ]);
        command.arg("--socket").arg(self.socket()).env_remove("KUNCI_ENDPOINTS");
        command.env("PATH", mysql_programs().as_deref().unwrap_or(Path::new("/usr/bin")));
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }
}

impl Drop for Mysqld {
    fn drop(&mut self) {
        // Waiting closes the keeper's standard input.
        drop(self.keeper.wait());
    }
}
