//! The first bytes of a connection: its protocol is known after a few, and is the same in whichever pieces they come.
#![no_main]

use kunci_api::{FIRST_BYTES_MAX, Protocol};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let protocol = Protocol::of(bytes);
    for length in 0..=bytes.len() {
        match Protocol::of(&bytes[..length]) {
            None => assert!(length < FIRST_BYTES_MAX),
            early => assert_eq!(early, protocol),
        }
    }
});
