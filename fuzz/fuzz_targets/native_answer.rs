//! Fuzzes the client's parser of native answers, which must not panic.
#![no_main]

use kunci_api::wire::native::{Answer, Outcome};
use libfuzzer_sys::fuzz_target;

/// An error whose `detail`, `reason` and `resource` have at most so many bytes together is written whole.
const WHOLE_TEXTS_BYTES: usize = 512;

fuzz_target!(|bytes: &[u8]| {
    let Ok(mut answer) = Answer::parse(bytes) else { return };
    let mut text = Vec::new();
    answer.write(&mut text);
    let text = text.strip_suffix(b"\n").expect("a line ends");
    // Duplicate and unknown fields are left out, so only the encoding can make the written line longer.
    if text.len() <= kunci_api::wire::native::LINE_BYTES_MAX {
        let again = Answer::parse(text).expect("what was written can be read");
        // The writer cuts a long `detail`, so that a node's line is never too long.
        if let (Outcome::Refused(whole), Outcome::Refused(cut)) = (&mut answer.outcome, &again.outcome) {
            let others: usize = whole.reason.iter().chain(&whole.resource).map(String::len).sum();
            if whole.detail.len() + others > WHOLE_TEXTS_BYTES {
                whole.detail.truncate(cut.detail.len());
            }
        }
        assert_eq!(again, answer);
    }
});
