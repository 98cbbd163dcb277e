//! Commands work where the lookup of a host name takes seconds, as it can in a container.

use kunci_harness::node::Node;
use kunci_harness::processes::{finish, kunci, run};
use kunci_harness::{free_port, tempdir};
use std::process::Command;

/// Delays every lookup by a resolver's usual time for a retry, and a little more.
const SLOW_RESOLVER: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <time.h>

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    nanosleep(&(struct timespec){ .tv_sec = 5, .tv_nsec = 200000000 }, 0);
    return real(host, port, hints, found);
}
"#;

#[test]
fn a_lookup_of_five_seconds_fails_no_command_on_either_protocol() {
    let directory = tempdir();
    let (source, library) = (directory.path().join("slow.c"), directory.path().join("slow.so"));
    std::fs::write(&source, SLOW_RESOLVER).unwrap();
    let built = run(Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&source));
    assert_eq!(built.code, Some(0), "{built:?}");
    let node = Node::serving(&directory.path().join("data"), free_port(), &[]);
    let endpoint = format!("localhost:{}", node.http().port());

    let commands = ["exec a -- true", "acquire b", "ls", "cluster status"];
    let running =
        commands.map(|words| kunci(Some(&endpoint), words).env("LD_PRELOAD", &library).spawn().unwrap());

    for (words, ran) in commands.into_iter().zip(running.map(finish)) {
        assert_eq!(ran.code, Some(0), "kunci {words}: {ran:?}");
    }
}
