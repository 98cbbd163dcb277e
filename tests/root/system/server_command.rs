//! A node as a process: settings that it refuses, its log, and its end.

use kunci_harness::processes::in_directory;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// A node that ends with the test.
struct Node {
    process: Child,
    log: PathBuf,
}

impl Node {
    fn spawn(directory: &Path, name: &str, arguments: &[&str]) -> Self {
        let log = directory.join(format!("{name}.log"));
        let words = std::fs::File::create(&log).unwrap();
        let mut command = Command::new(kunci_harness::program());
        command.arg("server").args(arguments).current_dir(directory).stdin(Stdio::null());
        // The user's own settings mustn't reach this node, and other tests run at the same time.
        command.env_remove("KUNCI_CONFIG").env_remove("KUNCI_LISTEN").env_remove("KUNCI_DATA");
        command.env("KUNCI_PEER", "127.0.0.1:0");
        let process = command.stdout(words.try_clone().unwrap()).stderr(words).spawn().unwrap();
        Self { process, log }
    }

    fn words(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }

    /// Waits for up to ten seconds for this text in its log.
    fn says(&self, words: &str) -> bool {
        (0..200).any(|_| {
            std::thread::sleep(Duration::from_millis(50));
            self.words().contains(words)
        })
    }

    fn address(&self) -> SocketAddr {
        assert!(self.says("serving clients on "), "{}", self.words());
        let words = self.words();
        let rest = words.split("serving clients on ").nth(1).unwrap();
        rest.split(';').next().unwrap().parse().unwrap()
    }

    fn signal(&self, name: &str) {
        kunci_harness::processes::signal(self.process.id(), name);
    }

    fn wait(&mut self) -> ExitStatus {
        for _ in 0..400 {
            if let Some(status) = self.process.try_wait().unwrap() {
                return status;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        self.process.kill().unwrap();
        self.process.wait().unwrap()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

fn request(http: SocketAddr, text: &str) -> TcpStream {
    let mut stream = TcpStream::connect(http).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    stream.write_all(text.as_bytes()).unwrap();
    stream
}

fn answer(mut stream: TcpStream) -> String {
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}

fn acquire(http: SocketAddr, body: &str) -> TcpStream {
    let length = body.len();
    request(
        http,
        &format!(
            "POST /locks/a/acquire HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
             content-length: {length}\r\nconnection: close\r\n\r\n{body}"
        ),
    )
}

/// Waits for up to ten seconds until somebody is in the queue of `a`.
fn has_waiter(http: SocketAddr) -> bool {
    let status = "GET /locks/a HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    (0..200).any(|_| {
        std::thread::sleep(Duration::from_millis(50));
        answer(request(http, status)).contains("\"queueLength\":1")
    })
}

#[test]
fn an_empty_directory_on_loopback_forms_a_cluster_and_says_so() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::spawn(directory.path(), "first", &["--listen", "127.0.0.1:0"]);
    node.address();

    let words = node.words();
    assert!(words.contains("data directory ./kunci-data was empty: formed cluster "), "{words}");
    let cluster = words.split("formed cluster ").nth(1).unwrap().split(',').next().unwrap().to_owned();
    node.signal("TERM");
    assert_eq!(node.wait().code(), Some(0), "{}", node.words());

    let again = Node::spawn(directory.path(), "again", &["--listen", "127.0.0.1:0"]);
    again.address();
    assert!(again.words().contains(&format!("node 1 of cluster {cluster}")), "{}", again.words());
}

#[test]
fn an_empty_directory_beyond_loopback_forms_nothing_and_waits_to_be_told() {
    let directory = tempfile::tempdir().unwrap();
    // Clients use loopback, for the test's sake; the address for peers makes it a node that others can reach.
    let arguments = ["--without-tls", "--listen", "127.0.0.1:0", "--peer", "0.0.0.0:0"];
    let mut node = Node::spawn(directory.path(), "node", &arguments);
    assert!(
        node.says("doesn't form a cluster by itself, since other machines can reach it"),
        "{}",
        node.words()
    );
    let words = node.words();
    let (_, rest) = words.split_once("kunci cluster init --endpoints ").unwrap();
    let http: SocketAddr = rest.split_once(". ").unwrap().0.parse().unwrap();

    let get = |path: &str| {
        answer(request(http, &format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")))
    };
    assert!(get("/livez").starts_with("HTTP/1.1 200 "), "{}", get("/livez"));
    assert!(get("/readyz").starts_with("HTTP/1.1 503 "), "{}", get("/readyz"));
    let cluster = get("/cluster");
    assert!(cluster.contains("\"clusterId\":null") && cluster.contains("\"role\":\"new\""), "{cluster}");
    // The node announces the machine's name, not an address that means something else on every machine.
    assert!(!cluster.contains("0.0.0.0"), "{cluster}");
    let refused = answer(acquire(http, r#"{"clientId":"w"}"#));
    assert!(refused.starts_with("HTTP/1.1 503 ") && refused.contains("\"no_leader\""), "{refused}");
    assert!(!directory.path().join("kunci-data").exists());

    node.signal("TERM");
    assert_eq!(node.wait().code(), Some(0), "{}", node.words());
}

#[test]
fn settings_that_do_not_fit_together_are_refused_before_anything_is_opened() {
    let directory = tempfile::tempdir().unwrap();
    let cases: [(&[&str], &str); 6] = [
        (&["--peer", "0.0.0.0:0"], "--peer-ca, --peer-cert and --peer-key"),
        (&["--peer-ca", "ca.pem"], "--peer-ca is given without --peer-cert and --peer-key"),
        (&["--advertise", "0.0.0.0:7400"], "never 0.0.0.0, [::] or port 0"),
        (&["--advertise-peer", "db1"], "the host and port by which others reach it"),
        (&["--zone", ""], "1 to 128 bytes"),
        (&["--priority", "256"], "a whole number from 0 to 255"),
    ];
    for (arguments, words) in cases {
        let mut node = Node::spawn(directory.path(), "node", arguments);
        assert_eq!(node.wait().code(), Some(2), "{arguments:?}: {}", node.words());
        assert!(node.words().contains(words), "{arguments:?}: {}", node.words());
    }
    let tls = ["--peer-ca", "no-ca.pem", "--peer-cert", "no-cert.pem", "--peer-key", "no-key.pem"];
    let mut node = Node::spawn(directory.path(), "node", &[&["--listen", "127.0.0.1:0"], &tls[..]].concat());
    assert_eq!(node.wait().code(), Some(1), "{}", node.words());
    assert!(node.words().contains("no-ca.pem"), "{}", node.words());
    assert!(!directory.path().join("kunci-data").exists());
}

#[test]
fn an_address_beyond_loopback_is_refused_without_tls() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::spawn(directory.path(), "node", &["--listen", "0.0.0.0:0"]);

    assert_eq!(node.wait().code(), Some(2));
    assert!(node.words().starts_with("kunci: --listen: 0.0.0.0:0 can be reached from other machines"));
    assert!(node.words().contains("--without-tls"));
}

#[test]
fn a_directory_or_an_address_in_use_is_refused_in_plain_words() {
    let directory = tempfile::tempdir().unwrap();
    let first = Node::spawn(directory.path(), "first", &["--listen", "127.0.0.1:0"]);
    let http = first.address();

    let mut second = Node::spawn(directory.path(), "second", &["--listen", "127.0.0.1:0"]);
    assert_eq!(second.wait().code(), Some(1));
    let words = second.words();
    let expected = format!("data directory ./kunci-data is in use by process {}", first.process.id());
    assert!(words.contains(&expected), "{words}");

    let mut third =
        Node::spawn(directory.path(), "third", &["--listen", &http.to_string(), "--data", "other"]);
    assert_eq!(third.wait().code(), Some(1));
    assert!(third.words().contains(&format!("listen for clients on {http}: ")), "{}", third.words());
    let peer = first.words().split("members at ").nth(1).unwrap().split(',').next().unwrap().to_owned();
    let mut fourth = Node::spawn(
        directory.path(),
        "fourth",
        &["--listen", "127.0.0.1:0", "--peer", &peer, "--data", "other"],
    );
    assert_eq!(fourth.wait().code(), Some(1));
    assert!(
        fourth.words().contains(&format!("listen for the other members on {peer}: ")),
        "{}",
        fourth.words()
    );
    assert!(!directory.path().join("other").exists(), "a directory was made for a node that never started");
}

#[test]
fn the_native_protocol_is_served_where_the_node_says_until_it_stops() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::spawn(directory.path(), "node", &["--listen", "127.0.0.1:0"]);
    node.address();
    let mut holder = request(node.address(), "A a 30 try owner=holder\n");
    let mut granted = [0; 4];
    holder.read_exact(&mut granted).unwrap();
    assert_eq!(&granted, b"A A ");
    let waiting = request(node.address(), "A a 30 60 req=w-1\n");
    assert!(has_waiter(node.address()), "{}", node.words());

    node.signal("TERM");

    let answer = answer(waiting);
    assert!(answer.starts_with("E A a code=outcome_unknown applied=unknown retry_ms="), "{answer}");
    assert!(answer.contains(" req=w-1 "), "{answer}");
    assert_eq!(node.wait().code(), Some(0), "{}", node.words());
}

#[test]
fn a_stop_ends_waiting_calls_with_a_retriable_answer() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::spawn(directory.path(), "node", &["--listen", "127.0.0.1:0"]);
    let http = node.address();
    assert!(answer(acquire(http, r#"{"clientId":"holder"}"#)).starts_with("HTTP/1.1 200 "));
    let waiting = acquire(http, r#"{"clientId":"waiter","waitTimeoutMs":60000}"#);
    assert!(has_waiter(http), "{}", node.words());

    node.signal("TERM");

    let answer = answer(waiting);
    assert!(answer.starts_with("HTTP/1.1 503 "), "{answer}");
    assert!(answer.to_lowercase().contains("retry-after"), "{answer}");
    assert_eq!(node.wait().code(), Some(0), "{}", node.words());
}

#[test]
fn a_second_signal_stops_at_once() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Node::spawn(directory.path(), "node", &["--listen", "127.0.0.1:0"]);
    let http = node.address();
    // Half a request: a stop waits for the rest, for a limited time.
    let body_to_come = "POST /locks/a/acquire HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
                        content-length: 9\r\n\r\n{";
    let _half = request(http, body_to_come);
    std::thread::sleep(Duration::from_millis(300));

    node.signal("TERM");
    assert!(node.says("a second signal stops at once"), "{}", node.words());
    node.signal("INT");

    assert_eq!(node.wait().code(), Some(130), "{}", node.words());
}

#[test]
fn json_log_lines_are_json_from_first_to_last() {
    let directory = tempfile::tempdir().unwrap();
    let mut node =
        Node::spawn(directory.path(), "node", &["--listen", "127.0.0.1:0", "--log-format", "json"]);
    node.address();
    node.signal("INT");
    assert_eq!(node.wait().code(), Some(0));

    for line in node.words().lines() {
        assert!(serde_json::from_str::<serde_json::Value>(line).is_ok(), "{line}");
    }
}

#[test]
fn config_show_says_where_each_value_comes_from() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("k.toml"), "\nlog_format = \"json\"\n").unwrap();
    let show = |arguments: &[&str]| {
        let mut command = Command::new(kunci_harness::program());
        command.args(["config", "show", "--config", "k.toml"]).args(arguments);
        command.env("KUNCI_DATA", "there").current_dir(directory.path()).output().unwrap()
    };

    let output = show(&["--json", "--http-body-ms-max", "500"]);
    let body: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let all = body["settings"].as_array().unwrap();
    let find = |name: &str| all.iter().find(|setting| setting["name"] == name).unwrap();

    assert_eq!(find("http_body_ms_max")["value"], 500);
    assert_eq!(find("http_body_ms_max")["from"], "--http-body-ms-max");
    assert_eq!(find("data")["from"], "KUNCI_DATA");
    assert_eq!(find("log_format")["from"], "k.toml:2");
    assert_eq!(find("listen")["origin"], "default");
    assert_eq!(find("priority")["value"], 0);
    assert_eq!(find("zone")["value"], serde_json::Value::Null);

    let refused = show(&["--log-level", "loud=very"]);
    assert_eq!(refused.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&refused.stderr).starts_with("kunci: --log-level: found"));
}

/// A node that speaks TLS with clients that have a certificate, in a directory with all that they need.
fn node_with_tls(directory: &Path) -> Node {
    for made in ["cert ca", "cert node 1 --host 127.0.0.1", "cert client admin"] {
        let (code, said) = in_directory(directory, kunci_harness::program(), made, "");
        assert_eq!(code, Some(0), "{made}: {said}");
    }
    let files = "--tls-cert node-1.pem --tls-key node-1.key --client-ca ca.pem --client-cert-required";
    let arguments = ["--listen", "127.0.0.1:0"].into_iter().chain(files.split(' '));
    Node::spawn(directory, "node", &arguments.collect::<Vec<_>>())
}

#[test]
fn every_command_speaks_tls_once_it_is_told_the_authority() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_tls(directory.path());
    let address = node.address();
    let own = "--ca ca.pem --cert client-admin.pem --key client-admin.key";
    for (job, endpoints) in [("nightly", address.to_string()), ("hourly", format!("https://{address}"))] {
        for (command, says) in [
            ("cluster status", "node 1 leads"),
            ("acquire JOB --try --ttl 1h --metadata note", "is yours"),
            ("ls JOB", job),
            ("status JOB", "note"),
            ("history JOB", "granted"),
            ("policy", "ttl"),
            ("top --once", "node 1 leads"),
            ("bench reads --clients 2 --duration 200ms --warm-up 0s", "status"),
        ] {
            let arguments = format!("{command} {own} --endpoints {endpoints}").replace("JOB", job);
            let (code, said) = in_directory(directory.path(), kunci_harness::program(), &arguments, "");
            assert!(code == Some(0) && said.contains(says), "{arguments}: {code:?} {said}");
        }
    }
    // A command under `kunci exec` reaches the same cluster without further options.
    let exec = format!("exec other {own} --endpoints {address} -- {} status other", kunci_harness::program());
    let (code, said) = in_directory(directory.path(), kunci_harness::program(), &exec, "");
    assert!(code == Some(0) && said.contains("held"), "{said}");
}

#[test]
fn a_certificate_that_is_not_accepted_is_told_with_what_to_do() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_tls(directory.path());
    let (address, port) = (node.address(), node.address().port());
    std::fs::create_dir(directory.path().join("other")).unwrap();
    let kunci = |arguments: &str| in_directory(directory.path(), kunci_harness::program(), arguments, "");
    assert_eq!(kunci("cert ca --dir other").0, Some(0));
    assert_eq!(kunci("cert client admin --dir other").0, Some(0));
    let plain = Node::spawn(directory.path(), "plain", &["--listen", "127.0.0.1:0", "--data", "plain"]);
    let own = "--cert client-admin.pem --key client-admin.key";
    let foreign = "--cert other/client-admin.pem --key other/client-admin.key";
    for (options, says) in [
        (format!("--endpoints {address}"), "name the cluster's authority with --ca"),
        (format!("--endpoints http://{address}"), "name the cluster's authority with --ca"),
        (
            format!("--endpoints {address} --ca ca.pem"),
            "only clients with a certificate; name yours with --cert",
        ),
        (format!("--endpoints https://{address} --ca ca.pem"), "name yours with --cert"),
        (format!("--endpoints {address} --ca other/ca.pem {own}"), "authority that isn't known here"),
        (
            format!("--endpoints {address} --ca ca.pem {foreign}"),
            "the authority of this client's certificate",
        ),
        (format!("--endpoints localhost:{port} --ca ca.pem {own}"), "but for node-1.kunci, 127.0.0.1"),
        (format!("--endpoints {} --ca ca.pem {own}", plain.address()), "it doesn't speak TLS"),
        (format!("--endpoints http://{address} --ca ca.pem {own}"), "use https://"),
        (format!("--endpoints {address} {own}"), "shown over TLS only"),
        (format!("--endpoints {address} --ca ca.pem --key client-admin.key"), "--key goes with --cert"),
        (format!("--endpoints {address} --ca ca.key"), "it holds no certificate"),
    ] {
        let (code, said) = kunci(&format!("status jobs {options}"));
        assert!(code != Some(0) && said.contains(says), "{options}: {code:?} {said}");
    }
}

/// Sets up access from nothing, until a program may lock what it needs and nothing else.
#[test]
fn an_access_token_is_drawn_shown_once_replaced_and_kept_from_commands() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::spawn(directory.path(), "node", &["--listen", "127.0.0.1:0", "--wait-for-cluster"]);
    let how = "kunci cluster init --endpoints ";
    assert!(node.says(how), "{}", node.words());
    let address = node.words().split(how).nth(1).unwrap().split(". ").next().unwrap().to_owned();
    let kunci = |arguments: &str, token: &str| {
        let home = directory.path().display();
        let environment =
            format!("XDG_CONFIG_HOME={home} KUNCI_ENDPOINTS={address} KUNCI_ACCESS_TOKEN={token}");
        let program = kunci_harness::program();
        in_directory(directory.path(), "env", &format!("{environment} {program} {arguments}"), "")
    };
    let does = |arguments: &str, token: &str, says: &str| {
        let (code, said) = kunci(arguments, token);
        assert!(code == Some(0) && said.contains(says), "{arguments}: {code:?} {said}");
        said
    };
    let refuses = |arguments: &str, token: &str, says: &str| {
        let (code, said) = kunci(arguments, token);
        assert!(code == Some(1) && said.contains(says), "{arguments}: {code:?} {said}");
    };
    let read = |file: &str| std::fs::read_to_string(directory.path().join(file)).unwrap().trim().to_owned();

    does("cluster init --admin-token-file admin.token", "", "formed cluster");
    let admin = read("admin.token");
    refuses("acquire orders/1 --try", "", "`kunci login`");
    does("access status", &admin, "required");
    does("access role put orders --rule lock", &admin, "orders is a role");
    does("access caller put jobs/report --role orders", &admin, "jobs/report is a caller");
    does("access token new jobs/report --days 90 --file one.token", &admin, "in force");
    does("access can jobs/report lock orders/1", &admin, "yes, by role orders");
    refuses("access can jobs/report read orders/1", &admin, "no");
    does("whoami --access-token-file one.token", "", "jobs/report, by token");
    does("acquire orders/1 --try --access-token-file one.token", "", "is yours");
    refuses("status orders/1 --access-token-file one.token", "", "`kunci whoami`");

    // The command gets no secret unless the user asks for that.
    let one = read("one.token");
    let said = does("exec orders/2 -- env", &one, "KUNCI_RESOURCE=orders/2");
    assert!(!said.contains(&one), "{said}");
    does("exec orders/2 --pass-access-token -- env", &one, &one);

    // What `login` keeps serves every command that names the same address.
    let login = format!("KUNCI_ENDPOINTS={address} XDG_CONFIG_HOME={}", directory.path().display());
    let login = format!("{login} {} login", kunci_harness::program());
    let (code, said) = in_directory(directory.path(), "env", &login, &format!("{one}\n"));
    assert!(code == Some(0) && said.contains("as jobs/report"), "{said}");
    does("whoami", "", "jobs/report");
    does("logout", "", "logged out");
    refuses("acquire orders/3 --try", "", "`kunci login`");
    assert!(!node.words().contains(&one) && !node.words().contains(&admin));
}
