//! Reads the resource name from a request's path, and reads its body within the limits on type, size and time.

use super::connections::HttpConnections;
use crate::http_format::query::decode;
use crate::http_format::response::HttpRefusal;
use axum::extract::{FromRequestParts, Request};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use kunci_api::wire::{Code, Problem, listed_resource, parse, resource};
use kunci_core::LARGE_REQUEST_NAMES;
use kunci_process::fair::{self, CallerTurn, LargeRequest};
use kunci_types::ResourceName;
use serde::de::DeserializeOwned;

/// A lease takes at least 64 bytes in a request.
const SMALL_RENEWAL_BYTES: usize = LARGE_REQUEST_NAMES * 64;

/// The resource that the path names: its second segment, percent-encoded.
pub(super) struct Resource(pub(super) ResourceName);

impl FromRequestParts<HttpConnections> for Resource {
    type Rejection = HttpRefusal;

    async fn from_request_parts(parts: &mut Parts, shared: &HttpConnections) -> Result<Self, HttpRefusal> {
        let segment = parts.uri.path().split('/').nth(2).unwrap_or_default();
        let takes_no_lock = parts.method.is_safe()
            || matches!(parts.uri.path().split('/').nth(3), Some("force-release" | "open"));
        let read = if takes_no_lock { listed_resource } else { resource };
        let name = decode("resource", segment).and_then(|text| read(&text));
        Ok(Self(name.map_err(|invalid| shared.refuse(invalid))?))
    }
}

impl HttpConnections {
    /// Reads a JSON body of at most the usual size.
    pub(super) async fn json<T: DeserializeOwned>(&self, request: Request) -> Result<T, HttpRefusal> {
        let bytes = self.declared_body(request, self.limits.body_bytes_max).await?;
        parse(&bytes).map_err(|invalid| self.refuse(invalid))
    }

    /// Reads a JSON body of a route that takes large ones. A long body is parsed in its caller's turn, which is returned.
    pub(super) async fn large_json<T: DeserializeOwned>(
        &self,
        request: Request,
        kind: LargeRequest,
    ) -> Result<(T, CallerTurn), HttpRefusal> {
        let bytes = self.declared_body(request, self.limits.renew_many_bytes_max).await?;
        // A short write can still change much.
        let is_small = kind == LargeRequest::Renewal && bytes.len() <= SMALL_RENEWAL_BYTES;
        let turn = if is_small { CallerTurn::default() } else { fair::turn(kind).await };
        let body = turn.run(|| parse(&bytes)).await.map_err(|invalid| self.refuse(invalid))?;
        Ok((body, turn))
    }

    async fn declared_body(&self, request: Request, bytes_max: usize) -> Result<Bytes, HttpRefusal> {
        let (parts, body) = request.into_parts();
        let bytes = self.read(&parts, body, bytes_max).await?;
        if !bytes.is_empty() {
            undeclared(&parts).map_or(Ok(()), |problem| Err(self.refuse(problem)))?;
        }
        Ok(bytes)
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
