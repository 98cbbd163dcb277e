//! A process reaches the outside through its host, and the system where its host has no part of its own.

use kunci_process::{Host, Process, Randomness, random_u64, spawn};

struct Always(u8);

impl Randomness for Always {
    fn fill(&self, bytes: &mut [u8]) {
        bytes.fill(self.0);
    }
}

#[tokio::test]
async fn a_process_and_its_tasks_draw_from_their_host() {
    let process = Host::default().with_randomness(Always(1)).start("one");
    let drawn = process.run(async { spawn(async { random_u64() }).await }).await;
    assert_eq!(drawn.unwrap().unwrap().unwrap(), 0x0101_0101_0101_0101);
    assert_ne!(random_u64().unwrap(), random_u64().unwrap());
    let plain = Process::new("plain");
    assert_ne!(plain.enter(random_u64).unwrap(), plain.enter(random_u64).unwrap());
}
