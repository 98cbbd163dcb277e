//! Checks that the manual has every call of `docs/openapi.json`.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]

use serde_json::Value;
use std::path::Path;

const PAGES: [&str; 2] = ["http.md", "audit.md"];

fn read_doc(name: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(name)).unwrap()
}

fn openapi() -> Value {
    serde_json::from_str(&read_doc("openapi.json")).unwrap()
}

#[test]
fn the_pages_name_every_call() {
    let document = openapi();
    let text = PAGES.map(read_doc).concat();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            let call = format!("`{} {path}`", method.to_uppercase());
            assert!(text.contains(&call), "docs/http.md doesn't name {call}");
        }
    }
}
