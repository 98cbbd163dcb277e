//! Checks that the table of fairness has each call of HTTP and of the native protocol. kunci-compat checks the other protocols.

use kunci_api::wire::native::{ClientLine, LineFault};
use serde_json::Value;
use std::collections::BTreeSet;

const CALLS: &str = include_str!("../../../tests/programs/fairness/calls.txt");
/// A test of the server compares it with the handlers.
const OPENAPI: &str = include_str!("../../../docs/openapi.json");

fn assert_has_row(call: &str) {
    assert!(
        CALLS.split_whitespace().any(|sent| sent == call),
        "{call} has no row in tests/programs/fairness"
    );
}

#[test]
fn each_native_operation_has_a_row_of_fairness() {
    let is_known = |letter: &u8| {
        !ClientLine::parse(&[*letter]).is_err_and(|bad| matches!(bad.why, LineFault::UnknownOp))
    };
    assert!(is_known(&b'A'));
    for letter in (b'A'..=b'Z').filter(is_known) {
        assert_has_row(&format!("native:{}", char::from(letter)));
    }
}

#[test]
fn each_http_call_has_a_row_of_fairness() {
    let document: Value = serde_json::from_str(OPENAPI).unwrap();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            assert_has_row(&format!("http:{}{path}", method.to_uppercase()));
        }
    }
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../ui/dist/ui")).unwrap() {
        assert_has_row(&format!("http:GET/ui/{}", file.unwrap().file_name().display()));
    }
}

/// axum can't list a router's paths, so this test reads them in the source.
#[test]
fn each_route_is_in_the_openapi_document() {
    let document: Value = serde_json::from_str(OPENAPI).unwrap();
    let source = include_str!("../../server/src/http/routes.rs");
    let routes =
        source.split(".route(").filter_map(|rest| rest.trim_start().strip_prefix('"')?.split('"').next());
    let documented = document["paths"].as_object().unwrap().keys().map(String::as_str);
    assert_eq!(routes.collect::<BTreeSet<_>>(), documented.collect());
}
