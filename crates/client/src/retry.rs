//! Repeats a request until a server has decided it. Repeating is safe: each change names a request id or a lease, so it is
//! applied only once.
//!
//! One of two policies chooses the next attempt. `configured` follows the client's timeouts and the request's wait. `fixed` gives a
//! short request, such as a release, 5 s whatever the client's options are, and a job's success the rest of its lease.

mod attempts;
pub(crate) mod configured;
pub(crate) mod fixed;
pub(crate) mod report;
pub(crate) mod route;

use crate::links::{AttemptOutcome, Round};
use crate::protocol::request::Request;
use kunci_process::Moment;
use route::Route;
use std::time::Duration;

/// How a request goes on after an attempt.
enum NextAttempt<T> {
    /// At once, on a connection that this round hasn't tried.
    OtherLink,
    /// After the pause, if there is one, on any connection. Late responses to earlier attempts still count.
    NewRound(Option<Duration>),
    /// After the pause, if there is one, in the cell that the route has turned to.
    OtherCell(Option<Duration>),
    Stop(T),
}

/// Makes attempts until `policy` stops them. It gets the outcome of each, and the time at which that attempt began.
async fn repeat<R: Route, T>(
    route: &mut R,
    request: &Request,
    answer_within: Option<Duration>,
    mut policy: impl FnMut(&mut R, AttemptOutcome, Moment) -> NextAttempt<T>,
) -> T {
    let mut round = Round::default();
    loop {
        let tried_at = route.links().clock().now();
        let news = route.links().leader_news();
        let pause = {
            let outcome = route.links().attempt_in_term(request, answer_within, &mut round).await;
            match policy(route, outcome, tried_at) {
                NextAttempt::OtherLink => None,
                NextAttempt::NewRound(pause) => {
                    round.begin_anew();
                    pause
                }
                NextAttempt::OtherCell(pause) => {
                    round = Round::default();
                    pause
                }
                NextAttempt::Stop(end) => return end,
            }
        };
        if let Some(pause) = pause {
            news.pause(pause).await;
        }
    }
}
