//! Fuzzes the parser of ZooKeeper's requests, and the tree behind it. Neither may panic, and no large frame may be buffered.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    kunci_compat::zookeeper::fuzzing::connection(bytes);
});
