//! Checks that the manual has every call of `docs/openapi.json`, and that its tables of fields and parameters are complete.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]

use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;

const PAGES: [&str; 2] = ["http.md", "audit.md"];
/// Begins the comment above a checked table. Names of schemas follow, or paths whose `GET` has the table's parameters.
const MARK: &str = "<!-- Checked against openapi.json: ";

fn read_doc(name: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(name)).unwrap()
}

fn openapi() -> Value {
    serde_json::from_str(&read_doc("openapi.json")).unwrap()
}

/// The names of a schema's fields, with those of the schemas that it includes.
fn fields<'a>(document: &'a Value, schema: &'a Value) -> Vec<&'a str> {
    if let Some(reference) = schema["$ref"].as_str() {
        return fields(document, document.pointer(reference.trim_start_matches('#')).unwrap());
    }
    let own = schema["properties"].as_object().into_iter().flatten().map(|(name, _)| name.as_str());
    let parts = schema["allOf"].as_array().into_iter().flatten();
    own.chain(parts.flat_map(|part| fields(document, part))).collect()
}

/// The fields of the schema called `source`, or the query parameters if `source` is a path.
fn names<'a>(document: &'a Value, source: &str) -> Vec<&'a str> {
    let Some(parameters) = document["paths"][source]["get"]["parameters"].as_array() else {
        return fields(document, &document["components"]["schemas"][source]);
    };
    let in_query = parameters.iter().filter(|parameter| parameter["in"] == "query");
    in_query.map(|parameter| parameter["name"].as_str().unwrap()).collect()
}

/// The code spans in the first column of the table with which `text` begins.
fn first_column(text: &str) -> BTreeSet<&str> {
    let cells = text.lines().map_while(|line| line.strip_prefix('|')?.split('|').next());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect()
}

#[test]
fn each_marked_table_has_exactly_the_fields_or_parameters_of_the_api() {
    let document = openapi();
    assert!(PAGES.map(read_doc).concat().contains(MARK), "no page has a checked table");
    for page in PAGES {
        let text = read_doc(page);
        for marked in text.split(MARK).skip(1) {
            let (sources, table) = marked.split_once(" -->\n\n").unwrap();
            let expected: BTreeSet<&str> =
                sources.split(' ').flat_map(|source| names(&document, source)).collect();
            let found = first_column(table);
            // Every response has `revision`, which the page explains once.
            let different: Vec<&str> =
                expected.symmetric_difference(&found).copied().filter(|name| *name != "revision").collect();
            assert!(
                different.is_empty(),
                "the table of {sources} in {page} and openapi.json differ in {different:?}"
            );
        }
    }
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
