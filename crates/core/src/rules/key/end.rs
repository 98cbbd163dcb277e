//! Decides when a key ends after a put: at a time, with a session, or never.

use crate::records::countdown::Countdown;
use crate::records::feature_level::FeatureLevel;
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::key::{KeyLife, KeyRefusal, Put, ValueTag};
use crate::records::past::PastTime;
use crate::state::view::View;
use kunci_types::{CallerName, Ttl};

impl View<'_> {
    /// When the key ends after this put; `None` when the put names a session that the caller doesn't have.
    ///
    /// `before` is the key that the put changes. `endless` counts the keys without an end, with those of the transaction so far.
    pub(crate) fn end_of(
        &self,
        put: &Put,
        before: Option<&KeyRecord>,
        caller: Option<&CallerName>,
        endless: &mut u64,
    ) -> Result<Option<KeyEnd>, KeyRefusal> {
        let held_ms = before.map_or(0, |key| PastTime(key.created_at).age_ms(self.now()));
        let max = self.keys_without_end_max();
        let share = if ValueTag::of(&put.value).has(ValueTag::STATE) { max.div_ceil(2) } else { 0 };
        Ok(Some(match (put.life, before) {
            (KeyLife::For(ttl), _) => self.end_after(held_ms, ttl)?,
            (KeyLife::Session(id), _) => return Ok(self.session_of(id, caller).map(|_| KeyEnd::Session(id))),
            (KeyLife::Kept, Some(before)) => before.end,
            (KeyLife::Kept | KeyLife::Longest, _) if self.allows_no_end(put, endless, share) => KeyEnd::Never,
            (KeyLife::Kept | KeyLife::Longest, _) => {
                self.end_after(held_ms, Ttl::from_ms(self.policy().longest_key_life_ms(held_ms).max(1)))?
            }
            #[cfg(kunci_inject)]
            (KeyLife::Endless, _) if crate::injected::is(crate::injected::Bug::CounterExpires) => {
                self.end_after(0, Ttl::from_ms(1_000))?
            }
            (KeyLife::Endless, _) if self.allows_no_end(put, endless, max) => KeyEnd::Never,
            (KeyLife::Endless, _) if self.wakes_waiters(put) => KeyEnd::Never,
            (KeyLife::Endless, _) if max == 0 || self.policy().key_hold_ms_max != 0 => {
                return Err(KeyRefusal::Endless);
            }
            (KeyLife::Endless, _) => return Err(KeyRefusal::TooManyEndless { max }),
        }))
    }

    /// Whether the put's key may be without an end while `max` keys may. Counts it in `endless` if it is a new one.
    fn allows_no_end(&self, put: &Put, endless: &mut u64, max: u64) -> bool {
        if self.policy().allows_endless_keys() {
            return true;
        }
        if self.feature_level() < FeatureLevel::LASTING_KEYS || self.policy().key_hold_ms_max != 0 {
            return false;
        }
        // A lower limit must not stop a client that only changes its key.
        let is_counted = self.store.key(&put.name).is_some_and(|key| key.end == KeyEnd::Never);
        let has_room = is_counted || *endless < max;
        *endless += u64::from(has_room && !is_counted);
        has_room
    }

    /// Whether the put is the list with which a release wakes its waiters. No limit may refuse a release.
    fn wakes_waiters(&self, put: &Put) -> bool {
        self.feature_level() >= FeatureLevel::LARGE_RELEASES
            && put.value.form().is_signal()
            && ValueTag::of(&put.value).has(ValueTag::EXEMPT)
    }

    fn end_after(&self, held_ms: u64, ttl: Ttl) -> Result<KeyEnd, KeyRefusal> {
        let policy = self.policy();
        let checked = policy.check_key_life(ttl).and_then(|()| policy.check_key_hold(held_ms, ttl));
        checked.map(|()| KeyEnd::Time(Countdown::start(self.now(), ttl))).map_err(KeyRefusal::OutOfPolicy)
    }
}
