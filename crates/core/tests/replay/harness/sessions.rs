//! Native sessions in a transcript.
//!
//! A session is a number, which is its secret too unless `secret=` gives another: `begin a 1 [ttl=] [guard=7]`, `keep 1`,
//! `end 1`, `exited 7`, `force-end 1 <reason>`, and `in=1` in an acquire or a release.

use super::parse::{duration_ms, option, who_asks};
use super::show::{again, field, over_limit};
use kunci_core::LockTable;
use kunci_core::session::{BeginSession, SessionChange, SessionClaim, SessionCommand, SessionReply};
use kunci_types::{Reason, SecretHash, SessionId, Ttl};

pub(crate) fn command(verb: &str, words: &[&str]) -> SessionCommand {
    match verb {
        "begin" => {
            let ((caller, owner), SessionClaim { id, secret }) = (who_asks(words[0]), claim(words[1], words));
            let (guard, ttl) =
                (option(words, "guard").map(hash), option(words, "ttl").map(duration_ms).map(Ttl::from_ms));
            SessionCommand::Begin(BeginSession {
                id,
                secret,
                guard,
                owner,
                caller: caller.proven().cloned(),
                ttl,
            })
        }
        "keep" => SessionCommand::Keep(claim(words[0], words)),
        "end" => SessionCommand::End(claim(words[0], words)),
        "exited" => SessionCommand::EndGuarded(hash(words[0])),
        _ => SessionCommand::Force {
            id: id(words[0]),
            reason: Reason::parse(words[1]).expect("a reason"),
            handover: super::parse::handover(words),
        },
    }
}

/// The session that an acquire or a release names.
pub(crate) fn named(words: &[&str]) -> Option<SessionClaim> {
    option(words, "in").map(|number| claim(number, words))
}

fn claim(number: &str, words: &[&str]) -> SessionClaim {
    SessionClaim { id: id(number), secret: hash(option(words, "secret").unwrap_or(number)) }
}

fn id(number: &str) -> SessionId {
    SessionId::new(number.parse().expect("a number")).expect("a session")
}

fn hash(number: &str) -> SecretHash {
    SecretHash::from_bytes(number.parse::<u128>().expect("a number").to_be_bytes())
}

pub(crate) fn reply(reply: &SessionReply) -> String {
    match *reply {
        SessionReply::Kept(kept) => {
            let (id, left, age, lost) = (kept.id, kept.remaining_ms, kept.age_ms, kept.losses.leases);
            format!("session {id} left={left} age={age} lost={lost}{}", again(kept.repeated))
        }
        SessionReply::Ended(repeated) => format!("ended{}", again(repeated)),
        SessionReply::GuardEnded(count) => format!("ended {count} sessions"),
        SessionReply::Fault(fault) => format!("refused: {}", fault.as_str()),
        SessionReply::OutOfPolicy(out_of_policy) => format!("refused: {out_of_policy}"),
        SessionReply::OverLimit(limit) => format!("refused: {}", over_limit(limit)),
    }
}

pub(crate) fn change(change: &SessionChange) -> String {
    let what = change.ending.as_ref().map_or("began", |ending| ending.name().as_str());
    format!("session {} of {}: {what}", change.id, change.owner)
}

/// The answer to `? sessions`.
pub(crate) fn all(table: &LockTable) -> Vec<String> {
    let sessions = table.view().sessions(None, usize::MAX).into_iter();
    sessions
        .map(|one| {
            let tokens: Vec<u64> = table
                .session_leases(one.id, None, usize::MAX)
                .iter()
                .map(|lease| lease.token.get())
                .collect();
            let waiters = field("waiters", (one.waiter_count > 0).then_some(one.waiter_count));
            format!("{} {} left={} leases={tokens:?}{waiters}", one.id, one.owner, one.remaining_ms)
        })
        .collect()
}
