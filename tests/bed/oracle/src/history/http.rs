//! Turns operations into HTTP requests. `parsed_answer` reads the responses.

use super::operation::{AskedMode, AskedScope, Operation};
use serde_json::{Value, json};

impl Operation {
    /// The method, path and body of the HTTP request for this operation. Only `/` is percent-encoded, so names must have no other
    /// character that a path must encode.
    pub fn as_http(&self) -> (&'static str, String, Option<Value>) {
        let of = |resource: &str, verb: &str| format!("/locks/{}{verb}", encoded(resource));
        match self {
            Self::Acquire { resource, also, mode, owner, request, ttl_ms, wait_ms, delay_ms } => {
                let mut body = json!({ "clientId": owner, "requestId": request, "leaseDurationMs": ttl_ms,
                    "waitTimeoutMs": wait_ms, "lockDelayMs": delay_ms });
                add_mode(&mut body, *mode);
                if also.is_empty() {
                    return ("POST", of(resource, "/acquire"), Some(body));
                }
                body["resources"] = self.resources().collect();
                ("POST", "/acquire".to_owned(), Some(body))
            }
            Self::Renew { resource, lease } => {
                ("POST", of(resource, "/renew"), Some(json!({ "leaseId": lease })))
            }
            Self::Release { resource, lease, close_ms: 0 } => {
                ("DELETE", of(resource, ""), Some(json!({ "leaseId": lease })))
            }
            Self::Release { resource, lease, close_ms } => {
                ("DELETE", of(resource, ""), Some(json!({ "leaseId": lease, "closeMs": close_ms })))
            }
            Self::Transfer { resource, lease, to, request, ttl_ms } => {
                let body = json!({ "leaseId": lease, "toClientId": to, "requestId": request,
                    "leaseDurationMs": ttl_ms });
                ("POST", of(resource, "/transfer"), Some(body))
            }
            Self::Cancel { resource, owner, request } => {
                ("POST", of(resource, "/cancel"), Some(json!({ "clientId": owner, "requestId": request })))
            }
            Self::Close { id, scope, for_ms } => {
                ("PUT", format!("/closures/{}", encoded(id)), Some(closure(scope, *for_ms)))
            }
            Self::Open { id } => ("DELETE", format!("/closures/{}", encoded(id)), None),
            Self::Status { resource } => ("GET", of(resource, ""), None),
            Self::Queue { resource } => ("GET", of(resource, "/queue"), None),
            Self::List { prefix } => ("GET", format!("/locks?prefix={}&limit=1000", encoded(prefix)), None),
            Self::Policy => ("GET", "/policy".to_owned(), None),
            Self::ChangePolicy { replaces, policy } => {
                ("PUT", "/policy".to_owned(), Some(json!({ "replaces": replaces, "policy": policy })))
            }
        }
    }
}

fn encoded(name: &str) -> String {
    name.replace('/', "%2F")
}

fn add_mode(body: &mut Value, mode: AskedMode) {
    match mode {
        AskedMode::Exclusive => {}
        AskedMode::Shared => body["mode"] = json!("shared"),
        AskedMode::Permits { count, of } => {
            body["permits"] = json!(count);
            body["permitsOf"] = json!(of);
        }
    }
}

fn closure(scope: &AskedScope, for_ms: Option<u64>) -> Value {
    let mut body = match scope {
        AskedScope::Resource(resource) => json!({ "resource": resource }),
        AskedScope::Prefix(prefix) => json!({ "prefix": prefix }),
    };
    body["reason"] = json!("a test");
    if let Some(for_ms) = for_ms {
        body["forMs"] = json!(for_ms);
    }
    body
}
