//! Traces requests through log lines and spans, from the client to a node, on to the leader, and through the log.
//!
//! Trace ids are those of W3C's `traceparent`. A trace never contains a request id or a lease id, which are secret. A request
//! that isn't traced costs only a few additions.

#[cfg(feature = "otlp")]
pub(crate) mod otlp;

use http::{HeaderMap, HeaderName, HeaderValue, Method};
use kunci_process::now;
use kunci_types::NodeId;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;
use tracing::{Instrument as _, Span, debug, field, info_span};

/// `traceparent`: <https://www.w3.org/TR/trace-context/>.
pub(crate) const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

/// The target of log lines about traced requests, by which these can be turned on separately. Macros need it as a
/// literal.
macro_rules! requests {
    () => {
        "kunci::request"
    };
}

/// The bit of `traceparent` that asks for a trace to be kept.
const SAMPLED: u8 = 1;

/// Makes trace ids, and decides which requests are traced.
#[derive(Debug)]
pub(crate) struct Traces {
    seeds: [u64; 2],
    drawn: AtomicU64,
    /// One of this many requests without a client's trace is traced; 0 traces none.
    one_in: u64,
}

/// The trace that a client, or another node, names for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TraceContext {
    /// The trace; never 0.
    pub(crate) id: u128,
    /// The span that sent the request; never 0.
    pub(crate) span_id: u64,
    /// Whether the trace is to be kept.
    pub(crate) is_sampled: bool,
}

/// One request's place in its trace.
#[derive(Clone, Debug)]
pub(crate) struct Trace {
    context: TraceContext,
    /// None for a request that isn't traced.
    span: Span,
}

impl Traces {
    /// A generator whose trace ids differ from those of other processes. The ids aren't secret.
    pub(crate) fn new(one_in: u64) -> Self {
        // Without randomness, ids may collide with those of another node's traces, which is only a nuisance.
        let seed = || kunci_process::random_u64().unwrap_or_default();
        Self { seeds: [seed(), seed()], drawn: AtomicU64::new(0), one_in }
    }

    /// The trace of a request over HTTP: the one that it brings, or else a new one.
    pub(crate) fn of_http(&self, headers: &HeaderMap, method: &Method, path: &str) -> Trace {
        self.begin(read(headers), |context| {
            info_span!(target: requests!(), "request", request = field::Empty, %method, path, told = context.is_some())
        })
    }

    /// A new trace for a request that brings none, if the request is sampled.
    pub(crate) fn picked(&self, op: &str, resource: &dyn fmt::Display) -> Option<Trace> {
        let span = |_| info_span!(target: requests!(), "request", request = field::Empty, op, %resource);
        (self.one_in > 0).then(|| self.begin(None, span)).filter(|trace| trace.context.is_sampled)
    }

    fn begin(&self, context: Option<TraceContext>, span: impl FnOnce(Option<TraceContext>) -> Span) -> Trace {
        let number = self.drawn.fetch_add(1, Ordering::Relaxed);
        let is_followed = context
            .map_or(self.one_in > 0 && number.is_multiple_of(self.one_in.max(1)), |context| {
                context.is_sampled
            });
        let [high, low] = self.seeds.map(|seed| mixed(seed, number));
        let id = context.map_or(u128::from(high) << 64 | u128::from(low), |context| context.id);
        // The standard treats an id of 0 as invalid.
        let own = TraceContext { id: id.max(1), span_id: (high ^ low).max(1), is_sampled: is_followed };
        if !is_followed {
            return Trace { context: own, span: Span::none() };
        }
        let span = span(context);
        #[cfg(feature = "otlp")]
        let own =
            otlp::adopt(&span, context).map_or(own, |(id, span_id)| TraceContext { id, span_id, ..own });
        span.record("request", field::display(format_args!("{:032x}", own.id)));
        Trace { context: own, span }
    }
}

impl Trace {
    /// The `traceparent` header that is sent to another node, and back to the client.
    pub(crate) fn traceparent(&self) -> Option<HeaderValue> {
        HeaderValue::try_from(self.context.to_string()).ok()
    }

    /// Runs this request's work. If the request is traced, the work's log lines belong to its span.
    pub(crate) async fn follow<T>(&self, began: &'static str, work: impl Future<Output = T>) -> T {
        if self.span.is_none() {
            return work.await;
        }
        let followed = async {
            let since: Instant = now();
            debug!(target: requests!(), "{began}");
            let done = work.await;
            let ms = u64::try_from(now().duration_since(since).as_millis()).unwrap_or(u64::MAX);
            debug!(target: requests!(), ms, "the request is answered");
            done
        };
        followed.instrument(self.span.clone()).await
    }
}

/// Runs `work`, which forwards a request to another node, and traces that step.
pub(crate) async fn pass_on<T>(node_id: NodeId, work: impl Future<Output = T>) -> T {
    if Span::current().is_none() {
        return work.await;
    }
    debug!(target: requests!(), node_id = node_id.get(), "the request is passed on to the leader");
    work.instrument(info_span!(target: requests!(), "pass_on", node_id = node_id.get())).await
}

/// Runs `work`, which commits and applies a request's log entry, and traces that step.
pub(crate) async fn commit<T>(
    work: impl Future<Output = T>,
    position: impl FnOnce(&T) -> Option<String>,
) -> T {
    if Span::current().is_none() {
        return work.await;
    }
    let done = work.instrument(info_span!(target: requests!(), "commit")).await;
    match position(&done) {
        Some(position) => debug!(target: requests!(), position, "the log has the request"),
        None => debug!(target: requests!(), "the log hasn't answered for the request"),
    }
    done
}

/// Runs `work`, which waits in a lock's queue, and traces that step.
pub(crate) async fn wait<T>(work: impl Future<Output = T>) -> T {
    if Span::current().is_none() {
        return work.await;
    }
    debug!(target: requests!(), "the request waits in the queue");
    work.instrument(info_span!(target: requests!(), "wait")).await
}

/// SplitMix64: the ids are distinct, but not unpredictable.
fn mixed(seed: u64, number: u64) -> u64 {
    let mut bits = seed.wrapping_add(number.wrapping_add(1).wrapping_mul(0x9E37_79B9_7F4A_7C15));
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    bits ^ (bits >> 31)
}

impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = if self.is_sampled { SAMPLED } else { 0 };
        write!(f, "00-{:032x}-{:016x}-{flags:02x}", self.id, self.span_id)
    }
}

/// Parses a request's only `traceparent`. An invalid one counts as absent, as the standard requires.
fn read(headers: &HeaderMap) -> Option<TraceContext> {
    let mut all = headers.get_all(&TRACEPARENT).into_iter();
    let (one, None) = (all.next()?, all.next()) else { return None };
    parse(one.to_str().ok()?)
}

fn parse(text: &str) -> Option<TraceContext> {
    let mut parts = text.split('-');
    let (version, id, span_id, flags) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    // A later version may say more, after another dash.
    let is_over = parts.next().is_none();
    let version = hex(version, 2)?;
    if version == 0xff || (version == 0 && !is_over) {
        return None;
    }
    let context = TraceContext {
        id: hex(id, 32)?,
        span_id: u64::try_from(hex(span_id, 16)?).ok()?,
        is_sampled: hex(flags, 2)? & u128::from(SAMPLED) != 0,
    };
    (context.id != 0 && context.span_id != 0).then_some(context)
}

/// Parses a hexadecimal number with this many digits, in lower case.
fn hex(text: &str, digits: usize) -> Option<u128> {
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    (text.len() == digits && text.bytes().all(is_digit)).then(|| u128::from_str_radix(text, 16).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    const ONE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    fn headers(values: &[&'static str]) -> HeaderMap {
        values.iter().map(|value| (TRACEPARENT, HeaderValue::from_static(value))).collect()
    }

    fn followed(traces: &Traces, values: &[&'static str]) -> Trace {
        traces.of_http(&headers(values), &Method::GET, "/locks")
    }

    #[test]
    fn a_trace_that_a_client_brings_goes_on_under_its_id() {
        let context = parse(ONE).unwrap();
        assert_eq!(context.to_string(), ONE);
        let own = followed(&Traces::new(0), &[ONE]).context;
        assert_eq!((own.id, own.is_sampled), (context.id, true));
        assert_ne!(own.span_id, context.span_id, "what is done here is a span of its own");
    }

    #[test]
    fn what_is_no_traceparent_is_taken_for_none() {
        for bad in [
            "",
            "00",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7",
            "00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01",
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
            "ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-more",
            "00-4bf92f3577b34da6a3ce929d0e0e47+6-00f067aa0ba902b7-01",
        ] {
            assert_eq!(parse(bad), None, "{bad}");
        }
        assert_eq!(read(&headers(&[ONE, ONE])), None, "two are none");
        assert!(
            parse("01-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-more").is_some(),
            "of a later version"
        );
    }

    #[test]
    fn a_request_without_a_trace_gets_an_id_and_is_followed_only_when_it_is_its_turn() {
        let none = Traces::new(0);
        let ids: HashSet<u128> = (0..1_000).map(|_| followed(&none, &[]).context.id).collect();
        assert_eq!(ids.len(), 1_000);
        assert!(!followed(&none, &[]).context.is_sampled && none.picked("acquire", &"r").is_none());

        let some = Traces::new(10);
        let count = (0..1_000).filter(|_| followed(&some, &[]).context.is_sampled).count();
        assert_eq!(count, 100);
        let quiet = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00";
        assert!((0..10).all(|_| !followed(&some, &[quiet]).context.is_sampled), "its client doesn't want it");
    }
}
