//! A node as a process: settings that it refuses, its log, and its end.

use crate::helpers::has;
use crate::shell;
use kunci_harness::processes::{Background, in_directory};
use kunci_harness::{Cluster, HANG, tempdir, until};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

/// `kunci server` as a user types it in this directory. Its ports are free ones, unless `flags` name others.
fn server(directory: &Path, flags: &str) -> Background {
    let mut command = shell::service(&format!("kunci server {flags}"));
    command.current_dir(directory).env_remove("KUNCI_CONFIG").env_remove("KUNCI_DATA");
    Background::start(command.env("KUNCI_LISTEN", "127.0.0.1:0").env("KUNCI_PEER", "127.0.0.1:0"))
}

/// Waits for these words in a node's log, and returns the address that follows them.
fn address_after(node: &Background, words: &str) -> SocketAddr {
    let said = node.until_said(words);
    let word = said.split_once(words).unwrap().1.split([' ', '\n', ',']).next().unwrap();
    word.trim_end_matches([';', '.']).parse().unwrap()
}

fn address(node: &Background) -> SocketAddr {
    address_after(node, "serving clients on ")
}

/// The log of a node that has to end by itself with this code.
#[track_caller]
fn refusal(directory: &Path, flags: &str, code: i32) -> String {
    let mut node = server(directory, flags);
    assert_eq!(node.wait(), Some(code), "{flags}: {}", node.said());
    node.said()
}

fn request(http: SocketAddr, text: &str) -> TcpStream {
    let mut stream = TcpStream::connect(http).unwrap();
    stream.set_read_timeout(Some(HANG)).unwrap();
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

#[test]
fn an_empty_directory_on_loopback_forms_a_cluster_and_says_so() {
    let directory = tempdir();
    let mut node = server(directory.path(), "");
    address(&node);

    let words = node.said();
    assert!(words.contains("data directory ./kunci-data was empty: formed cluster "), "{words}");
    let cluster = words.split("formed cluster ").nth(1).unwrap().split(',').next().unwrap().to_owned();
    node.signal("TERM");
    assert_eq!(node.wait(), Some(0), "{}", node.said());

    let again = server(directory.path(), "");
    address(&again);
    assert!(again.said().contains(&format!("node 1 of cluster {cluster}")), "{}", again.said());
}

#[test]
fn an_empty_directory_beyond_loopback_forms_nothing_and_waits_to_be_told() {
    let directory = tempdir();
    // Clients use loopback, for the test's sake; the address for peers makes it a node that others can reach.
    let mut node = server(directory.path(), "--without-tls --peer 0.0.0.0:0");
    node.until_said("doesn't form a cluster by itself, since other machines can reach it");
    let http = address_after(&node, "kunci cluster form --admin-token-file FILE --endpoints ");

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
    assert_eq!(node.wait(), Some(0), "{}", node.said());
}

#[test]
fn settings_that_do_not_fit_together_are_refused_before_anything_is_opened() {
    let directory = tempdir();
    for (flags, code, words) in [
        ("--listen 0.0.0.0:0", 2, "kunci: --listen: 0.0.0.0:0 can be reached from other machines"),
        ("--listen 0.0.0.0:0", 2, "--without-tls"),
        ("--peer 0.0.0.0:0", 2, "--peer-ca, --peer-cert and --peer-key"),
        ("--peer-ca ca.pem", 2, "--peer-ca is given without --peer-cert and --peer-key"),
        ("--advertise 0.0.0.0:7400", 2, "never 0.0.0.0, [::] or port 0"),
        ("--advertise-peer db1", 2, "the host and port by which others reach it"),
        ("--zone ''", 2, "1 to 128 bytes"),
        ("--priority 256", 2, "a whole number from 0 to 255"),
        ("--peer-ca no-ca.pem --peer-cert no-cert.pem --peer-key no-key.pem", 1, "no-ca.pem"),
    ] {
        has(&refusal(directory.path(), flags, code), words);
    }
    assert!(!directory.path().join("kunci-data").exists());
}

#[test]
fn a_directory_or_an_address_in_use_is_refused_in_plain_words() {
    let directory = tempdir();
    let first = server(directory.path(), "");
    let (http, peer) = (address(&first), address_after(&first, "members at "));

    for (flags, words) in [
        (String::new(), format!("data directory ./kunci-data is in use by process {}", first.id())),
        (format!("--listen {http} --data other"), format!("listen for clients on {http}: ")),
        (format!("--peer {peer} --data other"), format!("listen for the other members on {peer}: ")),
    ] {
        has(&refusal(directory.path(), &flags, 1), &words);
    }
    assert!(!directory.path().join("other").exists(), "a directory was made for a node that never started");
}

#[test]
fn a_stop_ends_waiting_calls_with_a_retriable_answer() {
    let mut nodes = Cluster::of(1).start();
    let http = nodes.address(0);
    nodes.done("acquire a --ttl 10m");
    let by_http = acquire(http, r#"{"clientId":"waiter","waitTimeoutMs":600000}"#);
    let by_native = request(http, "A a 30 600 req=w-1\n");
    until("both wait", || nodes.node(0).call("GET", "/locks/a", None).unwrap().1["queueLength"] == 2);

    nodes.node(0).signal("TERM");

    let (by_http, by_native) = (answer(by_http), answer(by_native));
    assert!(
        by_http.starts_with("HTTP/1.1 503 ") && by_http.to_lowercase().contains("retry-after"),
        "{by_http}"
    );
    assert!(by_native.starts_with("E A a code=outcome_unknown applied=unknown retry_ms="), "{by_native}");
    has(&by_native, " req=w-1 ");
    assert_eq!(nodes.node_mut(0).wait().code(), Some(0));
}

#[test]
fn a_second_signal_stops_at_once() {
    let directory = tempdir();
    let mut node = server(directory.path(), "");
    let http = address(&node);
    // Half a request: a stop waits for the rest, for a limited time.
    let body_to_come = "POST /locks/a/acquire HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
                        content-length: 9\r\nexpect: 100-continue\r\n\r\n";
    let mut half = request(http, body_to_come);
    // The node asks for the body once it has read the head.
    half.read_exact(&mut [0]).unwrap();

    node.signal("TERM");
    node.until_said("a second signal stops at once");
    node.signal("INT");

    assert_eq!(node.wait(), Some(130), "{}", node.said());
}

#[test]
fn json_log_lines_are_json_from_first_to_last() {
    let directory = tempdir();
    let mut node = server(directory.path(), "--log-format json");
    address(&node);
    node.signal("INT");
    assert_eq!(node.wait(), Some(0));

    for line in node.said().lines() {
        assert!(serde_json::from_str::<serde_json::Value>(line).is_ok(), "{line}");
    }
}

#[test]
fn config_show_says_where_each_value_comes_from() {
    let directory = tempdir();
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
fn node_with_tls(directory: &Path) -> Background {
    for made in ["cert ca", "cert node 1 --host 127.0.0.1", "cert client admin"] {
        let (code, said) = in_directory(directory, kunci_harness::program(), made, "");
        assert_eq!(code, Some(0), "{made}: {said}");
    }
    server(directory, "--tls-cert node-1.pem --tls-key node-1.key --client-ca ca.pem --client-cert-required")
}

#[test]
fn every_command_speaks_tls_once_it_is_told_the_authority() {
    let directory = tempdir();
    let node = node_with_tls(directory.path());
    let address = address(&node);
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
            ("bench reads --clients 2 --rate 10 --duration 3s --warm-up 0s", "status"),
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
    let directory = tempdir();
    let node = node_with_tls(directory.path());
    let (plain_node, address) = (server(directory.path(), "--data plain"), address(&node));
    let (plain, port) = (address_after(&plain_node, "serving clients on "), address.port());
    std::fs::create_dir(directory.path().join("other")).unwrap();
    let kunci = |arguments: &str| in_directory(directory.path(), kunci_harness::program(), arguments, "");
    assert_eq!(kunci("cert ca --dir other").0, Some(0));
    assert_eq!(kunci("cert client admin --dir other").0, Some(0));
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
        (format!("--endpoints {plain} --ca ca.pem {own}"), "it doesn't speak TLS"),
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
    let directory = tempdir();
    let node = server(directory.path(), "--wait-for-cluster");
    let address = address_after(&node, "kunci cluster form --admin-token-file FILE --endpoints ");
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
    assert!(!node.said().contains(&one) && !node.said().contains(&admin));
}
