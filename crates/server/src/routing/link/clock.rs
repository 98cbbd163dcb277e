//! Carries a write's delay over a link, and adds its time on the link, without clocks that agree.
//!
//! Each response shows the receiver's clock. The sender counts on from that reading, and so knows a time that the receiver's clock
//! has reached at least. The receiver therefore finds a delay that is too large by up to one round trip, and never too small.

use http::{HeaderMap, HeaderName};
use kunci_process::raw_now;
use kunci_process::stall::{RequestDelay, StallClock};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// `Kunci-Clock`, on a link only: the raw clock of the responding node, in ms.
const CLOCK: HeaderName = HeaderName::from_static("kunci-clock");
/// `Kunci-Delayed-Since`, on a link only: the reading of the receiver's clock from which the delay of a write counts.
const DELAYED_SINCE: HeaderName = HeaderName::from_static("kunci-delayed-since");

/// How long a reading is used. Two clocks drift apart by at most 10 ms meanwhile.
const USED_FOR_MS: i64 = 10_000;
/// The response to a slower call may have been read long after it was written.
const QUICK_CALL_MS: i64 = 100;

/// What the sender knows of the clock at the other end of one connection.
#[derive(Default)]
pub(super) struct ReceiverClock(Mutex<Option<ClockLead>>);

#[derive(Clone, Copy)]
struct ClockLead {
    /// By how much it is at least ahead of the own clock.
    lead_ms: i64,
    read_at_ms: i64,
}

impl ReceiverClock {
    /// Whether there is a recent reading.
    pub(super) fn is_known(&self) -> bool {
        self.lead().is_some_and(|lead| now_ms() - lead.read_at_ms < USED_FOR_MS)
    }

    /// Takes the reading out of a response. That of a call which was sent long ago counts only if it improves the known one.
    pub(super) fn read(&self, response: &mut HeaderMap, sent_at_ms: i64) {
        let read_at_ms = now_ms();
        let Some(shown_ms) = take_ms(response, &CLOCK) else { return };
        let lead_ms = shown_ms.saturating_sub(read_at_ms);
        let mut known = self.lead();
        if read_at_ms - sent_at_ms <= QUICK_CALL_MS || known.is_some_and(|known| lead_ms > known.lead_ms) {
            *known = Some(ClockLead { lead_ms, read_at_ms });
        }
    }

    /// Writes the delay of a call into its headers, in place of what a client may have put there.
    pub(super) fn pass_on(&self, delay: Option<&RequestDelay>, call: &mut HeaderMap) {
        call.remove(DELAYED_SINCE);
        if let Some(delay) = delay
            && let Some(ClockLead { lead_ms, .. }) = *self.lead()
        {
            let there_ms = now_ms().saturating_add(lead_ms);
            call.insert(DELAYED_SINCE, there_ms.saturating_sub(ms_of(delay.so_far())).into());
        }
    }

    fn lead(&self) -> MutexGuard<'_, Option<ClockLead>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Takes the delay out of a call that has just arrived. A call without one may be late.
pub(in crate::routing) fn passed_on(call: &mut HeaderMap, stalls: &StallClock) -> Option<RequestDelay> {
    let since_ms = take_ms(call, &DELAYED_SINCE)?;
    #[cfg(kunci_inject)]
    if kunci_replica::injected::is(kunci_replica::injected::Bug::LinkDelayForgotten) {
        return None;
    }
    Some(
        stalls
            .delay_after(|| Duration::from_millis(now_ms().saturating_sub(since_ms).try_into().unwrap_or(0))),
    )
}

/// Shows this node's clock in a response.
pub(in crate::routing) fn show(response: &mut HeaderMap) {
    response.insert(CLOCK, now_ms().into());
}

/// This node's clock. No time daemon changes its rate.
pub(super) fn now_ms() -> i64 {
    ms_of(raw_now())
}

fn ms_of(time: Duration) -> i64 {
    time.as_millis().try_into().unwrap_or(i64::MAX)
}

fn take_ms(headers: &mut HeaderMap, name: &HeaderName) -> Option<i64> {
    headers.remove(name)?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_process::Process;
    use tokio::time::advance;

    const fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    /// The delay that the receiver finds for a write that had 300 ms at its sender, and takes 500 ms on the link. Before that,
    /// responses have taken these times.
    async fn delay_found(responses_ms: &[u64]) -> Duration {
        let sender = Process::new("sender");
        advance(ms(3_600_000)).await;
        let (receiver, clock, stalls) =
            (Process::new("receiver"), ReceiverClock::default(), StallClock::default());
        let mut headers = HeaderMap::new();
        for took_ms in responses_ms {
            let sent_at_ms = sender.enter(now_ms);
            receiver.enter(|| show(&mut headers));
            advance(ms(*took_ms)).await;
            sender.enter(|| clock.read(&mut headers, sent_at_ms));
        }
        assert!(headers.is_empty(), "a client would see the clock");
        sender.enter(|| clock.pass_on(Some(&stalls.delay_after(|| ms(300))), &mut headers));
        advance(ms(500)).await;
        receiver.enter(|| passed_on(&mut headers, &stalls).unwrap().so_far())
    }

    #[tokio::test(start_paused = true)]
    async fn the_time_on_a_link_is_added_although_the_clocks_differ() {
        assert_eq!(delay_found(&[20]).await, ms(300 + 500 + 20));
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_that_is_read_late_makes_no_later_write_late() {
        assert_eq!(delay_found(&[20, 3_000]).await, ms(300 + 500 + 20));
    }

    #[test]
    fn a_delay_that_a_client_claims_is_not_passed_on() {
        let mut headers = HeaderMap::from_iter([(DELAYED_SINCE, 5.into())]);

        ReceiverClock::default().pass_on(None, &mut headers);

        assert!(headers.is_empty());
    }
}
