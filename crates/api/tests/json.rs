//! Tests which JSON bodies are accepted or refused, and that numbers are read exactly.

#![expect(clippy::panic, reason = "a test fails by panicking")]

use kunci_api::wire::{
    AcquireRequest, AcquireSeveralRequest, AddRequest, CallerRequest, CancelRequest, CloseRequest, Code,
    FencingRejectionRequest, ForceReleaseRequest, InitRequest, Invalid, LeaseTransferRequest, PolicyBody,
    PolicyChangeRequest, Problem, ReleaseRequest, RemoveRequest, RenewManyRequest, RenewRequest,
    ReplaceRequest, TransferRequest, parse, resource,
};
use kunci_types::{ClusterPolicy, Revision, Ttl, Wait};
use serde_json::{Value, json};

fn refused(body: &str) -> Problem {
    match parse::<AcquireRequest>(body.as_bytes()).and_then(|request| request.read(resource("r")?)) {
        Ok(asked) => panic!("taken: {asked:?}"),
        Err(invalid) => Problem::from(invalid),
    }
}

fn with(field: &str, value: &str) -> String {
    format!(r#"{{"clientId":"w","{field}":{value}}}"#)
}

/// Every number is taken exactly, for the policy to check, or refused by name; none is rounded.
#[test]
fn extreme_durations_are_taken_whole_or_refused_by_name() {
    let taken = [0, 1, 3_600_000, 3_600_001, 1 << 31, 1 << 50, 1 << 53, u64::MAX >> 1, u64::MAX];
    for ms in taken {
        let body = with("leaseDurationMs", &ms.to_string());
        let asked = parse::<AcquireRequest>(body.as_bytes()).unwrap().read(resource("r").unwrap()).unwrap();
        assert_eq!(asked.ttl, Some(Ttl::from_ms(ms)));
        let body = with("waitTimeoutMs", &ms.to_string());
        let asked = parse::<AcquireRequest>(body.as_bytes()).unwrap().read(resource("r").unwrap()).unwrap();
        assert_eq!(asked.wait, Wait::from_ms(ms));
    }
    let bad = [
        "-1",
        "30.5",
        "30.0",
        "3e1",
        "1e308",
        "1e999",
        "18446744073709551616",
        "\"30\"",
        "null",
        "[]",
        "true",
    ];
    for field in ["leaseDurationMs", "waitTimeoutMs", "lockDelayMs"] {
        for value in bad {
            let problem = refused(&with(field, value));
            assert_eq!(problem.code, Code::Invalid, "{field} {value}");
            assert_eq!(problem.field.as_deref(), Some(field), "{value}: {}", problem.detail);
        }
    }
    let absent =
        parse::<AcquireRequest>(br#"{"clientId":"w"}"#).unwrap().read(resource("r").unwrap()).unwrap();
    assert_eq!((absent.ttl, absent.wait, absent.request_id), (None, Wait::Try, None));
}

/// An unknown field isn't ignored.
#[test]
fn unknown_repeated_missing_and_broken_fields_are_refused_by_name() {
    let says = |body: &str, part: &str| {
        let problem = refused(body);
        assert_eq!((problem.status, problem.code), (400, Code::Invalid));
        assert!(problem.detail.contains(part), "{body}: {}", problem.detail);
    };
    says(&with("leaseTTL", "1"), "unknown field `leaseTTL`");
    says(r#"{"clientId":"a","clientId":"b"}"#, "duplicate field `clientId`");
    says("{}", "missing field `clientId`");
    says("", "the body is empty");
    says("{", "EOF");
    says(r#"{"clientId":"a"} {}"#, "trailing characters");
    says("[1]", "invalid");
    says(&with("metadata", &"[".repeat(10_000)), "metadata");
    says(r#"{"clientId":null}"#, "clientId");
    says(r#"{"clientId":"a\u0000"}"#, "clientId: owner has a control character at byte 1");
    says(
        &with("requestId", &format!("\"{}\"", "r".repeat(129))),
        "request id has 129 bytes: expected at most 128",
    );
}

/// An array in place of an object is refused. Serde would take its values in the order of the struct's fields, which may change.
#[test]
fn an_array_is_never_an_object() {
    fn check<T: serde::de::DeserializeOwned>(body: &str, field: Option<&str>) {
        let Err(refused) = parse::<T>(body.as_bytes()) else { panic!("taken: {body}") };
        assert!(refused.to_string().contains("expected a JSON object"), "{body}: {refused}");
        assert_eq!(refused.field(), field, "{body}");
    }
    check::<AcquireRequest>(r#"["w"]"#, None);
    check::<AcquireRequest>(r#"["w","q",1000,0,0,"m"]"#, None);
    check::<RenewRequest>(r#"["AAAAAAAAAAAAAAAAAAAAAA"]"#, None);
    check::<ReleaseRequest>(r#"["AAAAAAAAAAAAAAAAAAAAAA"]"#, None);
    check::<CancelRequest>(r#"["w","q"]"#, None);
    check::<AcquireSeveralRequest>(r#"[["r"],"w"]"#, None);
    check::<LeaseTransferRequest>(r#"["AAAAAAAAAAAAAAAAAAAAAA","w"]"#, None);
    check::<CloseRequest>(r#"["r","","why"]"#, None);
    check::<ForceReleaseRequest>(r#"[1,"why"]"#, None);
    check::<FencingRejectionRequest>(r#"["r",1,2]"#, None);
    check::<RenewManyRequest>(r#"[[]]"#, None);
    check::<RenewManyRequest>(r#"{"leases":[["r","AAAAAAAAAAAAAAAAAAAAAA"]]}"#, Some("leases[0]"));
    check::<PolicyChangeRequest>(r#"[0,{}]"#, None);
    check::<PolicyChangeRequest>(r#"{"replaces":0,"policy":[1000]}"#, Some("policy"));
    check::<CallerRequest>(r#"{"limits":[]}"#, Some("limits"));
    check::<InitRequest>(r#"{"adminToken":["id","hash"]}"#, Some("adminToken"));
    for members in ["[]", "[1]", "[\"10.0.0.7:7401\"]", "[2,\"10.0.0.7:7401\"]"] {
        check::<InitRequest>(members, None);
        check::<AddRequest>(members, None);
        check::<ReplaceRequest>(members, None);
        check::<RemoveRequest>(members, None);
        check::<TransferRequest>(members, None);
    }
}

#[test]
fn a_fault_in_a_name_comes_with_its_byte() {
    let problem = refused(r#"{"clientId":"ab\u0007"}"#);
    assert_eq!((problem.field.as_deref(), problem.at), (Some("clientId"), Some(2)));
}

/// The largest token comes through JSON exactly, also through a parser that knows only doubles.
#[test]
fn the_largest_token_is_exact_in_doubles_and_larger_ones_are_refused() {
    let largest = Revision::MAX.get();
    let as_double: f64 = largest.to_string().parse().unwrap();
    assert_eq!(format!("{as_double:.0}"), largest.to_string());
    let body = |token: u64| format!(r#"{{"clientId":"w","fencingToken":{token}}}"#);
    assert!(parse::<ReleaseRequest>(body(largest).as_bytes()).unwrap().read().is_ok());
    for token in [0, largest + 1, largest + 2, u64::MAX >> 1] {
        let refused = parse::<ReleaseRequest>(body(token).as_bytes()).unwrap().read().unwrap_err();
        assert_eq!(refused.field(), Some("fencingToken"), "{token}");
    }
}

#[test]
fn a_proof_is_a_lease_id_or_owner_and_token_and_never_both() {
    let read = |body: Value| parse::<ReleaseRequest>(body.to_string().as_bytes()).unwrap().read();
    assert!(read(json!({"leaseId": "A".repeat(22)})).is_ok());
    assert!(read(json!({"clientId": "w", "fencingToken": 7})).is_ok());
    let wrong = [
        json!({}),
        json!({"clientId": "w"}),
        json!({"fencingToken": 7}),
        json!({"leaseId": "A".repeat(22), "clientId": "w", "fencingToken": 7}),
    ];
    for body in wrong {
        assert_eq!(read(body.clone()), Err(Invalid::Proof), "{body}");
    }
}

#[test]
fn a_policy_change_names_what_it_changes_and_keeps_the_rest() {
    let body = br#"{"replaces":7,"policy":{"ttlMsMax":60000,"ownerTokenProof":false}}"#;
    let change: PolicyChangeRequest = parse(body).unwrap();
    let before = ClusterPolicy::default();
    let after = change.applied_to(&before);
    assert_eq!(change.replaces().unwrap().get(), 7);
    assert_eq!(after, ClusterPolicy { ttl_ms_max: 60_000, owner_token_proof: false, ..before.clone() });

    let unknown = parse::<PolicyChangeRequest>(br#"{"replaces":7,"policy":{"ttlMax":1}}"#).unwrap_err();
    assert!(unknown.to_string().contains("unknown field `ttlMax`"), "{unknown}");
    assert_eq!(PolicyBody::field_name("waiters_per_resource_max"), "waitersPerResourceMax");
    let shown = serde_json::to_value(PolicyBody::from(&before)).unwrap();
    assert_eq!(shown["waitersPerResourceMax"], 1_024);
}

#[test]
fn each_code_has_one_text_and_one_status() {
    for code in Code::ALL {
        assert_eq!(serde_json::to_value(code).unwrap(), code.as_str());
        let retriable = matches!(code.status(), 429 | 503);
        assert_eq!(code.retry_after_ms().is_some(), retriable, "{}", code.as_str());
    }
}
