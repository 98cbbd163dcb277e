//! Reads the resource name from a request's path, and reads its body within the limits on type, size and time.

use super::connections::HttpConnections;
use crate::http_format::query::decode;
use crate::http_format::response::HttpRefusal;
use axum::extract::{FromRequestParts, Request};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use kunci_api::{Code, Invalid, Problem, parse, resource};
use kunci_types::ResourceName;
use serde::de::DeserializeOwned;

/// The resource that the path names: its second segment, percent-encoded.
pub(super) struct Resource(pub(super) ResourceName);

impl FromRequestParts<HttpConnections> for Resource {
    type Rejection = HttpRefusal;

    async fn from_request_parts(parts: &mut Parts, shared: &HttpConnections) -> Result<Self, HttpRefusal> {
        let segment = parts.uri.path().split('/').nth(2).unwrap_or_default();
        let name = decode("resource", segment).and_then(|text| resource(&text));
        Ok(Self(name.map_err(|invalid| shared.refuse(invalid))?))
    }
}

impl HttpConnections {
    /// Reads a JSON body of at most the usual size.
    pub(super) async fn json<T: DeserializeOwned>(&self, request: Request) -> Result<T, HttpRefusal> {
        self.json_up_to(request, self.limits.body_bytes_max).await
    }

    /// Reads a JSON body of at most `bytes_max`.
    pub(super) async fn json_up_to<T: DeserializeOwned>(
        &self,
        request: Request,
        bytes_max: usize,
    ) -> Result<T, HttpRefusal> {
        let (parts, body) = request.into_parts();
        let bytes = self.read(&parts, body, bytes_max).await?;
        if !bytes.is_empty() {
            undeclared(&parts).map_or(Ok(()), |problem| Err(self.refuse(problem)))?;
        }
        parse(&bytes).map_err(|invalid: Invalid| self.refuse(invalid))
    }
}

/// A body must be declared as JSON. A browser lets a page of another origin send some requests without a CORS preflight, but none
/// with that content type.
pub(super) fn undeclared(parts: &Parts) -> Option<Problem> {
    let mut all = parts.headers.get_all(CONTENT_TYPE).iter();
    let (first, second) = (all.next(), all.next());
    if second.is_some() {
        let detail = "the body is declared twice: send one header Content-Type: application/json";
        return Some(Problem::new(Code::UnsupportedMediaType, detail));
    }
    let declared = first.and_then(|declared| declared.to_str().ok());
    let essence = declared.map(|declared| declared.split(';').next().unwrap_or_default().trim());
    match essence {
        Some(essence) if essence.eq_ignore_ascii_case("application/json") => None,
        Some(other) => Some(Problem::new(
            Code::UnsupportedMediaType,
            format!("the body is declared as `{other}`: send the header Content-Type: application/json"),
        )),
        None => Some(Problem::new(
            Code::UnsupportedMediaType,
            "the body isn't declared: send the header Content-Type: application/json",
        )),
    }
}
