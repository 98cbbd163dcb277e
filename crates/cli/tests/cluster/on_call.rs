//! The log lines that docs/on-call.md quotes are those that real nodes log.

use kunci_harness::cluster::acquire;
use kunci_harness::log_store::log_files;
use kunci_harness::node::metrics_text;
use kunci_harness::stopped_node::{append_commands, false_znode, unknown_level, write};
use kunci_harness::{Cluster, until};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

const PAGE: &str = include_str!("../../../../docs/on-call.md");

/// A single node that has granted a lock, was killed, and is started again after `harm`.
fn started_after(harm: impl FnOnce(&mut Cluster)) -> Cluster {
    let mut cluster = Cluster::of(1).start();
    acquire(cluster.address(0), "r", "w");
    cluster.kill(0);
    harm(&mut cluster);
    cluster.spawn(0, &["--expect-data"]);
    cluster
}

/// Changes the bytes of the node's log, without the zeros at the file's end.
fn with_log(change: fn(&mut Vec<u8>)) -> Cluster {
    started_after(|cluster| {
        let file = log_files(&cluster.data(0).join("log")).remove(0);
        let mut bytes = std::fs::read(&file).unwrap();
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).unwrap());
        change(&mut bytes);
        std::fs::write(file, bytes).unwrap();
    })
}

/// A node whose standard error is read only after it has dropped lines.
fn with_late_reader() -> Cluster {
    let script = r#"exec "$@" 2> >(while kill -0 $$ && [ ! -e read ]; do sleep 0.05; done; cat)"#;
    let cluster = Cluster::of(1).flags("--log-level trace --trace-one-in 1");
    let cluster = cluster.wrapper(move |_| ["bash", "-c", script, "bash"].map(Into::into).into()).start();
    let mut native = BufReader::new(TcpStream::connect(cluster.address(0)).unwrap());
    until("lines are dropped", || {
        native.get_mut().write_all("A r 30 try\n".repeat(200).as_bytes()).unwrap();
        assert_eq!((&mut native).lines().take(200).count(), 200);
        !metrics_text(cluster.address(0)).contains("kunci_log_lines_dropped_total 0\n")
    });
    std::fs::write(cluster.directory().join("read"), "").unwrap();
    cluster
}

/// Whether the line has the parts of the quote in their order, with anything in place of each `…`.
fn is_quoted(line: &str, quote: &str) -> bool {
    quote.split('…').try_fold(line, |rest, part| Some(rest.split_once(part.trim())?.1)).is_some()
}

#[test]
fn nodes_log_each_line_that_the_on_call_page_quotes() {
    let [mut without_quorum, shrunk] = [(); 2].map(|()| Cluster::of(2).start());
    without_quorum.kill(1);
    shrunk.done("cluster remove 2");
    let mut shared = Cluster::of(2).stopped();
    shared.start_node(0);
    std::os::unix::fs::symlink(shared.data(0), shared.data(1)).unwrap();
    shared.done(&format!("cluster init --open --endpoints {}", shared.address(0)));
    shared.spawn(1, &[]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let with_entry =
        |command| started_after(|cluster| runtime.block_on(append_commands(&cluster.data(0), vec![command])));
    let clusters = [
        without_quorum,
        shrunk,
        shared,
        started_after(|cluster| std::fs::remove_dir_all(cluster.data(0)).unwrap()),
        with_log(|bytes| bytes[100] ^= 1),
        with_log(|bytes| bytes.truncate(bytes.len() - 50)),
        with_entry(write(false_znode())),
        with_entry(unknown_level()),
        with_late_reader(),
    ];

    let table = PAGE.split_once("\n## What the log says").unwrap().1.split("\n## ").next().unwrap();
    let quotes: Vec<_> = table.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next()).collect();
    assert!(quotes.len() >= 8, "{quotes:?}");
    for quote in quotes {
        until(&format!("a node logs {quote:?}"), || {
            let logs: String = clusters.iter().flat_map(|cluster| [cluster.log(0), cluster.log(1)]).collect();
            let is_by_default = |line: &&str| !line.contains(" DEBUG ") && !line.contains(" TRACE ");
            logs.lines().filter(is_by_default).any(|line| is_quoted(line, quote))
        });
    }
}
