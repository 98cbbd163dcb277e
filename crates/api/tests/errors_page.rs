//! Checks that `docs/errors.md` matches the error codes in the source. `KUNCI_BLESS=1` regenerates the page.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use kunci_api::wire::{Applied, Code};
use std::fmt::Write as _;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/errors.md");

const HEAD: &str = "\
# Errors

Every refusal over HTTP is `application/problem+json`, with the fields of this example where they apply:

```json
{
  \"type\": \"urn:kunci:error:held\",
  \"title\": \"the resource is held\",
  \"status\": 409,
  \"code\": \"held\",
  \"detail\": \"held by worker-3 under fencing token 41 for another 12034 ms\",
  \"applied\": \"no\",
  \"revision\": 57,
  \"acquired\": false,
  \"holder\": \"worker-3\",
  \"fencingToken\": 41,
  \"remainingMs\": 12034,
  \"queueLength\": 2,
  \"requestId\": \"q8Jb0c1yT5mWn3pR7sVx2A\"
}
```

Programs should decide by `code`, which never changes its meaning. `title` and `detail` are for people and may be reworded. A
refusal answers the two questions that a caller has:

- **Did it happen?** `applied: no` means that the request took no effect and never will; `unknown` means that it may have taken
  effect. Treat a broken connection, or an answer that a proxy made, as `unknown`.
- **May I retry?** With the same request id, yes: a request takes effect once, however often it is sent. The cluster remembers
  an ended request for the retry window, 2 minutes by default. With a new request id,
  only after `applied: no`; otherwise both requests may take effect. Temporary refusals (429, 503) say when to
  retry: `Retry-After` in whole seconds, `retryAfterMs` in milliseconds.

The schema `Problem` in [openapi.json](openapi.json) explains every field. Two refusals have no body: 400 for a request that isn't
HTTP, and 431 for headers over their limit.

<!-- Generated: KUNCI_BLESS=1 cargo test -p kunci-api -->

| code | status | applied | meaning | what to do |
| --- | --- | --- | --- | --- |
";

fn page() -> String {
    let mut page = HEAD.to_owned();
    for code in Code::ALL {
        let applied = match code.applied() {
            Applied::No => "no",
            Applied::Unknown => "unknown",
        };
        let meaning = code.meaning().trim();
        writeln!(
            page,
            "| `{}` | {} | {applied} | {meaning} | {} |",
            code.as_str(),
            code.status(),
            code.advice()
        )
        .unwrap();
    }
    page
}

#[test]
fn the_page_of_errors_lists_every_code() {
    if std::env::var_os("KUNCI_BLESS").is_some() {
        std::fs::write(PAGE, page()).unwrap();
    }
    let committed = std::fs::read_to_string(PAGE).unwrap();
    assert!(committed == page(), "docs/errors.md differs from the code: write it with KUNCI_BLESS=1");
}
