//! Reads bodies and completes responses, alike for this node's clients and for other nodes.

use super::memory::CountedBytes;
use crate::http_format::headers::{CLUSTER, LEADER, POSITION, REPLICATION};
use crate::http_format::response::HttpRefusal;
use crate::routing::Routing;
use axum::body::{Body, Bytes};
use axum::response::Response;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use http_body_util::BodyExt as _;
use kunci_api::wire::{Code, Problem, is_best_effort};
use kunci_process::timeout;
use kunci_replica::Lead;

/// Adds the headers that every response has, unless a forwarded response has them already.
pub(crate) fn complete(routing: &Routing, response: &mut Response) {
    let headers = response.headers_mut();
    if !headers.contains_key(POSITION) {
        add(headers, POSITION, routing.position().to_string());
    }
    if let Some(service) = routing.service.get() {
        if !headers.contains_key(CLUSTER) {
            add(headers, CLUSTER, service.cluster_id().to_string());
        }
        if !headers.contains_key(LEADER) {
            match service.lead() {
                Lead::Here => add(headers, LEADER, routing.me.address.clone()),
                Lead::At { address, .. } => add(headers, LEADER, address),
                Lead::Nobody { .. } => {}
            }
        }
    }
    if let Some(word) = routing.best_effort_mode() {
        headers.insert(REPLICATION, HeaderValue::from_static(word));
    }
    headers.entry(http::header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    headers.insert(http::header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
}

fn add(headers: &mut HeaderMap, name: HeaderName, value: String) {
    headers.extend(HeaderValue::try_from(value).ok().map(|value| (name, value)));
}

impl Routing {
    /// Reads a body of at most `bytes_max`, within the time limit for bodies and the node's memory for clients.
    pub(crate) async fn read(
        &self,
        parts: &Parts,
        mut body: Body,
        bytes_max: usize,
    ) -> Result<Bytes, HttpRefusal> {
        let too_large = || {
            let detail = format!("the body is too large: expected at most {bytes_max} bytes");
            self.refuse(Problem::new(Code::TooLarge, detail))
        };
        let declared = parts.headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok());
        let declared: u64 = declared.and_then(|length| length.parse().ok()).unwrap_or_default();
        let (mut bytes, mut reserved) = (Vec::new(), self.memory_for_body(parts));
        let mut make_room = |bytes: &mut Vec<u8>, length: usize| {
            if length > bytes_max {
                return Err(too_large());
            }
            if length > bytes.capacity() {
                let capacity = length.max(2 * bytes.capacity());
                reserved.try_resize(capacity).map_err(|why| self.without_memory(why))?;
                bytes.reserve_exact(capacity - bytes.len());
            }
            Ok(())
        };
        make_room(&mut bytes, usize::try_from(declared).unwrap_or(usize::MAX))?;
        let read = async {
            while let Some(frame) = body.frame().await {
                let frame =
                    frame.map_err(|_| self.refuse(Problem::new(Code::Invalid, "the body broke off")))?;
                let piece = frame.into_data().unwrap_or_default();
                let length = bytes.len() + piece.len();
                make_room(&mut bytes, length)?;
                bytes.extend_from_slice(&piece);
            }
            Ok(())
        };
        let within = self.limits.body_within;
        timeout(within, read).await.unwrap_or_else(|_| {
            let detail = format!("the body didn't arrive within {} ms", within.as_millis());
            Err(self.refuse(Problem::new(Code::TooSlow, detail)))
        })?;
        Ok(CountedBytes(bytes, reserved).into_bytes())
    }

    /// The value of `Kunci-Agreement` in this node's answers; a node with a quorum leaves it out.
    pub(crate) fn best_effort_mode(&self) -> Option<&'static str> {
        Some(self.replication.as_str()).filter(|word| is_best_effort(word))
    }
}
