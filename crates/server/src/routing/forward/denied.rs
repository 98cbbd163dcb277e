//! Extracts the action and resource of a call that was denied before the service saw it, for the audit log.
//!
//! Whatever can't be parsed is left out.

use crate::audit::{Action, Denied};
use crate::http_format::query::decode;
use crate::http_format::terraform::TerraformCall;
use http::Method;
use kunci_api::wire::{TerraformUnlock, parse};
use kunci_types::{Origin, Owner, ResourceName};
use serde::Deserialize;

/// The audit record of a denied call; `None` for a call that only reads.
pub(super) fn of_call(method: &Method, path: &str, body: &[u8]) -> Option<Denied> {
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "camelCase")]
    struct DeniedNames {
        #[serde(alias = "Who")]
        client_id: Option<String>,
        resource: Option<String>,
        resources: Vec<String>,
    }
    let mut segments = path.split('/').skip(1);
    let (first, second, third) = (segments.next()?, segments.next(), segments.next());
    let action = match (first, third) {
        ("locks", Some("acquire")) | ("acquire", None) => Action::Acquire,
        ("locks", Some("renew")) => Action::Renew,
        ("locks", Some("release")) => Action::Release,
        ("locks", Some("cancel")) => Action::Cancel,
        ("locks", Some("force-release")) | ("sessions", Some("force-end")) => Action::ForceRelease,
        ("locks", Some("transfer")) => Action::Transfer,
        ("locks", Some("open")) => Action::Open,
        ("closures", None) if *method == Method::PUT => Action::Close,
        ("closures" | "jobs", None) if *method == Method::DELETE => Action::Open,
        ("locks", None) if *method == Method::DELETE => Action::Release,
        ("leases", None) | ("sessions", Some("keep")) => Action::Renew,
        ("sessions", None) if *method == Method::POST => Action::Acquire,
        ("sessions", Some("end")) | ("guards", None) => Action::Release,
        ("policy", None) if *method == Method::PUT => Action::Policy,
        ("cluster", None) if *method == Method::POST => Action::Members,
        ("terraform", None) => match (TerraformCall::of(method)?, TerraformUnlock::read(body)) {
            (TerraformCall::Lock, _) => Action::Acquire,
            (TerraformCall::Unlock, Ok(TerraformUnlock::Own(_)) | Err(_)) => Action::Release,
            (TerraformCall::Unlock, Ok(_)) => Action::ForceRelease,
        },
        _ => return None,
    };
    let resource = second.filter(|_| matches!(first, "locks" | "jobs" | "terraform"));
    let resource = resource.and_then(|segment| decode("resource", segment).ok());
    let named: DeniedNames = parse(body).unwrap_or_default();
    // Of several resources, only the first is recorded.
    let resource = resource.or(named.resource).or_else(|| named.resources.into_iter().min());
    Some(Denied {
        action,
        outcome: "",
        resource: resource.and_then(|name| ResourceName::parse(&name).ok()),
        owner: named.client_id.and_then(|owner| Owner::parse(&owner).ok()),
        token: None,
        lease_id: None,
        origin: Origin::UNKNOWN,
        access_token: None,
        reason: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_changes_something_is_known_by_its_path() {
        let denied =
            of_call(&Method::POST, "/locks/a%2Fb/acquire", br#"{"clientId":"w","requestId":"q"}"#).unwrap();
        assert_eq!((denied.action, denied.resource.unwrap().as_str()), (Action::Acquire, "a/b"));
        assert_eq!(denied.owner.unwrap().as_str(), "w");
        assert_eq!(of_call(&Method::DELETE, "/locks/a", b"").unwrap().action, Action::Release);
        let several = of_call(&Method::POST, "/acquire", br#"{"resources":["b","a"]}"#).unwrap();
        assert_eq!((several.action, several.resource.unwrap().as_str()), (Action::Acquire, "a"));
        assert_eq!(of_call(&Method::DELETE, "/closures/c", b"").unwrap().action, Action::Open);
        let removal = of_call(&Method::DELETE, "/jobs/a", b"").unwrap();
        assert_eq!((removal.action, removal.resource.unwrap().as_str()), (Action::Open, "a"));
        for (path, action) in [
            ("/sessions", Action::Acquire),
            ("/sessions/7/keep", Action::Renew),
            ("/sessions/7/end", Action::Release),
            ("/guards/end", Action::Release),
            ("/sessions/7/force-end", Action::ForceRelease),
        ] {
            let denied = of_call(&Method::POST, path, b"{}").unwrap();
            assert_eq!((denied.action, denied.resource), (action, None), "{path}");
        }
        for path in ["/locks/a", "/policy", "/closures", "/sessions", "/sessions/7"] {
            assert!(of_call(&Method::GET, path, b"").is_none(), "{path}");
        }
    }
}
