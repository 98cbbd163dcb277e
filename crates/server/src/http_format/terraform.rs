//! Recognizes the calls of Terraform's and OpenTofu's http backend.

use http::Method;

/// The path, as the router knows it.
pub(crate) const ROUTE: &str = "/terraform/{resource}";

/// What a method asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TerraformCall {
    Lock,
    Unlock,
}

impl TerraformCall {
    /// The call for a method: Terraform's default methods, or common ones for proxies that forward no others.
    pub(crate) fn of(method: &Method) -> Option<Self> {
        match method.as_str() {
            "LOCK" | "POST" => Some(Self::Lock),
            "UNLOCK" | "DELETE" => Some(Self::Unlock),
            _ => None,
        }
    }
}
