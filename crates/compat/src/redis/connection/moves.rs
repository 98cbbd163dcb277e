//! Tells a subscriber that its namespace has moved to another cell.
//!
//! Each cell has all channels, so the subscription itself could go on. But those who publish on it follow their keys.

use super::pushes::Push;
use super::{RedisConnection, Served};
use crate::redis::answer::RedisAnswer;
use crate::redis::helper::without_braces;
use crate::redis::subscribers::Topic;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use kunci_process::sleep;
use kunci_types::Revision;
use std::sync::Arc;
use std::time::Duration;

/// Redisson's waiters notice neither an error nor a closed connection. These are the prefixes of their channels, and the messages
/// after which they read their key again, and so get its error. The second message keeps a count-down latch from spinning.
const WAKE_UPS: [(&str, &[&str]); 4] = [
    ("redisson_lock__channel:", &["1"]),
    ("redisson_rwlock:", &["1"]),
    ("redisson_sc:", &["1024"]),
    ("redisson_countdownlatch__channel__", &["0", "1"]),
];
const BETWEEN_MESSAGES: Duration = Duration::from_millis(50);
/// A waiter that is about to sleep misses a message.
const WAKE_AGAIN_AFTER: Duration = Duration::from_secs(1);

impl RedisConnection {
    /// What moves send to a subscription that has begun at this revision. It is refused if its namespace has left already.
    pub(super) fn pushes_of_moves(&self, topic: &Topic, began: Revision) -> Served<BoxStream<'static, Push>> {
        let (subject, wake_ups) = subject_of(topic);
        let name = self.user.database.start_of_names(subject);
        let namespace = match (name.split_once('/'), topic) {
            (Some((namespace, _)), _) => namespace.to_owned(),
            (None, Topic::Channel(_)) => name,
            (None, Topic::Pattern(_)) => return Ok(stream::empty().boxed()),
        };
        let keys = Arc::clone(&self.user.keys);
        let (Topic::Channel(channel), [_, ..]) = (topic.clone(), wake_ups) else {
            let mut moved = keys.moved_away(&namespace, began);
            return match (&mut moved).now_or_never() {
                Some(problem) => Err(problem.into()),
                None => Ok(moved.map(Push::Moved).into_stream().boxed()),
            };
        };
        let pushes = stream::iter(0_usize..).then(move |sent| {
            let (channel, at) = (RedisAnswer::Text(channel.clone()), sent % wake_ups.len());
            let moved = keys.moved_away(&namespace, began);
            async move {
                if sent > 0 {
                    sleep(if at == 0 { WAKE_AGAIN_AFTER } else { BETWEEN_MESSAGES }).await;
                }
                if at == 0 {
                    moved.await;
                }
                Push::Message(RedisAnswer::Push(vec![
                    RedisAnswer::text("message"),
                    channel,
                    RedisAnswer::text(wake_ups[at]),
                ]))
            }
        });
        Ok(pushes.boxed())
    }
}

/// The name that a topic is about, or the beginning of that name, and its [`WAKE_UPS`].
fn subject_of(topic: &Topic) -> (&[u8], &'static [&'static str]) {
    let channel = match topic {
        Topic::Channel(channel) => channel,
        Topic::Pattern(pattern) => return (pattern.prefix(), &[]),
    };
    let of_redisson = WAKE_UPS.iter().find_map(|(prefix, messages)| {
        let rest = str::from_utf8(channel).ok()?.strip_prefix(prefix)?;
        Some((without_braces(rest).unwrap_or(rest).as_bytes(), *messages))
    });
    of_redisson.unwrap_or((channel, &[]))
}
