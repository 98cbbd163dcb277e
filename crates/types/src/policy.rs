//! The policy, which is the cluster's replicated limits, with its defaults and the errors for values outside it.

use crate::time::{CloseFor, LockDelay, Ttl, Wait};

/// The limits that every replica applies alike; changed only by a command in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterPolicy {
    /// Shortest lease, in ms.
    pub ttl_ms_min: u64,
    /// Longest lease, in ms.
    pub ttl_ms_max: u64,
    /// The lease given when a caller names none, in ms.
    pub ttl_ms_default: u64,
    /// How long one lease may be renewed, counted from its grant, in ms.
    pub total_hold_ms_max: u64,
    /// How long a native request waits that names neither a wait nor a request id, in ms.
    pub wait_ms_max: u64,
    /// Longest lock-delay, in ms.
    pub lock_delay_ms_max: u64,
    /// Longest time for which a release may keep a resource closed, counted from the grant, in ms.
    pub close_ms_max: u64,
    /// How long the cluster remembers how a request ended, so that a retry gets the same response, in ms.
    pub retry_window_ms: u64,
    /// The most bytes of all leases, lock-delays, waiters, keys and remembered outcomes, counted from the lengths of their texts.
    pub state_bytes_max: u64,
    /// The most holders of one resource, shared or with permits. An ended lease still counts while its lock-delay lasts.
    pub holders_per_resource_max: u64,
    /// The most requests that may wait for one resource.
    pub waiters_per_resource_max: u64,
    /// The most requests that may wait in one namespace.
    pub waiters_per_namespace_max: u64,
    /// Waiters in the whole cluster.
    pub waiters_max: u64,
    /// Held leases of one namespace.
    pub leases_per_namespace_max: u64,
    /// Held leases in the whole cluster.
    pub leases_max: u64,
    /// The most leases that one authenticated caller may hold, unless the caller has a limit of its own.
    pub leases_per_caller_max: u64,
    /// The most waiters of one authenticated caller.
    pub waiters_per_caller_max: u64,
    /// The most acquires and reads per second of one authenticated caller; 0 is no limit.
    pub requests_per_second_per_caller_max: u64,
    /// How long a waiter whose client is disconnected keeps its place in the queue, and how long a lease lasts whose
    /// grant reached no client, in ms.
    pub waiter_grace_ms: u64,
    /// How long each lease lasts at least after a leader change, in ms (or the lease's TTL, when that is smaller).
    pub failover_grace_ms: u64,
    /// Longest TTL of a Redis or etcd key, counted from its last write, and of a session (an etcd lease), in ms.
    pub key_life_ms_max: u64,
    /// How long one key or session may be extended, counted from its beginning, in ms; 0 is no limit.
    pub key_hold_ms_max: u64,
    /// The most sessions (etcd leases) in the whole cluster.
    pub sessions_max: u64,
    /// Whether any number of keys may have no expiry.
    pub keys_without_end: bool,
    /// Whether owner and fencing token may renew and release a lease in place of the lease id; for trusted networks only.
    pub owner_token_proof: bool,
    /// The most keys without an expiry. A change with `None` leaves this limit as it is.
    pub keys_without_end_max: Option<u64>,
}

const SECOND_MS: u64 = 1_000;
const MINUTE_MS: u64 = 60 * SECOND_MS;
const HOUR_MS: u64 = 60 * MINUTE_MS;
/// The longest interval that any policy may set; keeps every sum of times far from overflow.
const INTERVAL_MS_MAX: u64 = 366 * 24 * HOUR_MS;
/// The largest count that any policy may set.
const COUNT_MAX: u64 = 1 << 32;
/// The largest `state_bytes_max`, 256 GiB. It is limited because the remembered outcomes of requests are numbered with 32 bits.
const STATE_BYTES_MAX: u64 = 1 << 38;
/// The largest `holders_per_resource_max`. It is limited because one release may grant that many leases in one log entry.
const HOLDERS_MAX: u64 = 16_384;

impl Default for ClusterPolicy {
    fn default() -> Self {
        Self {
            ttl_ms_min: SECOND_MS,
            ttl_ms_max: HOUR_MS,
            ttl_ms_default: 30 * SECOND_MS,
            total_hold_ms_max: 24 * HOUR_MS,
            wait_ms_max: HOUR_MS,
            lock_delay_ms_max: MINUTE_MS,
            close_ms_max: 24 * HOUR_MS,
            retry_window_ms: 2 * MINUTE_MS,
            state_bytes_max: 1 << 30,
            holders_per_resource_max: 1_024,
            waiters_per_resource_max: 1_024,
            waiters_per_namespace_max: 65_536,
            waiters_max: 262_144,
            leases_per_namespace_max: 1_000_000,
            leases_max: 2_000_000,
            leases_per_caller_max: 100_000,
            waiters_per_caller_max: 16_384,
            requests_per_second_per_caller_max: 0,
            waiter_grace_ms: 10 * SECOND_MS,
            failover_grace_ms: 10 * SECOND_MS,
            key_life_ms_max: 24 * HOUR_MS,
            key_hold_ms_max: 0,
            sessions_max: 100_000,
            keys_without_end: false,
            owner_token_proof: true,
            keys_without_end_max: None,
        }
    }
}

/// A value that the policy doesn't allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} of {found_ms} ms is out of policy: expected {min_ms} to {max_ms} ms")]
pub struct OutOfPolicy {
    /// What the value is.
    pub what: &'static str,
    /// What was asked for, in ms.
    pub found_ms: u64,
    /// The least that is allowed, in ms.
    pub min_ms: u64,
    /// The most that is allowed, in ms.
    pub max_ms: u64,
}

/// A policy that can't work, and which of its fields is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("policy field {field} is {found}: expected {min} to {max}")]
pub struct InvalidPolicy {
    /// The field's name, as in [`ClusterPolicy`].
    pub field: &'static str,
    /// Its value.
    pub found: u64,
    /// The least that works.
    pub min: u64,
    /// The most that works.
    pub max: u64,
}

impl ClusterPolicy {
    /// The policy with which a new cluster begins. Its lock-delay allows the lease durations of Kubernetes
    /// operators, its closing time a monthly job, and its hold limit is the largest. The lock table begins with
    /// [`ClusterPolicy::default`], and takes these values as its feature level rises.
    pub fn of_new_cluster() -> Self {
        Self {
            total_hold_ms_max: INTERVAL_MS_MAX,
            lock_delay_ms_max: 10 * MINUTE_MS,
            close_ms_max: 35 * 24 * HOUR_MS,
            keys_without_end_max: Some(10_000),
            ..Self::default()
        }
    }

    /// Checks a lease's TTL.
    ///
    /// # Errors
    ///
    /// [`OutOfPolicy`] unless it is `ttl_ms_min` to `ttl_ms_max`.
    pub fn check_ttl(&self, ttl: Ttl) -> Result<(), OutOfPolicy> {
        within("lease duration", ttl.as_ms(), self.ttl_ms_min, self.ttl_ms_max)
    }

    /// Checks how long a request would wait, as a cluster does below feature level 9.
    ///
    /// # Errors
    ///
    /// [`OutOfPolicy`] unless it is [`Wait::Try`], or 1 ms to `wait_ms_max`.
    pub fn check_wait(&self, wait: Wait) -> Result<(), OutOfPolicy> {
        match wait {
            Wait::Try => Ok(()),
            Wait::UpToMs(ms) => within("wait", ms, 1, self.wait_ms_max),
        }
    }

    /// Checks a lock-delay.
    ///
    /// # Errors
    ///
    /// [`OutOfPolicy`] if it is above `lock_delay_ms_max`.
    pub fn check_lock_delay(&self, delay: LockDelay) -> Result<(), OutOfPolicy> {
        within("lock-delay", delay.as_ms(), 0, self.lock_delay_ms_max)
    }

    /// Checks how long a release would keep its resource closed.
    ///
    /// # Errors
    ///
    /// [`OutOfPolicy`] if it is above `close_ms_max`.
    pub fn check_close(&self, close: CloseFor) -> Result<(), OutOfPolicy> {
        within("closing time", close.as_ms(), 0, self.close_ms_max)
    }

    /// Checks for how long a success would keep a job done, and a failure would pause it. A calendar may have gaps of any length.
    ///
    /// # Errors
    ///
    /// [`OutOfPolicy`] if one of these times is above `close_ms_max`, or the period is below a second.
    pub fn check_job(&self, job: &crate::JobOptions) -> Result<(), OutOfPolicy> {
        within("pause after a failure", job.retry_after_ms.unwrap_or(0), 0, self.close_ms_max)?;
        match job.schedule {
            crate::Schedule::Calendar(_) => Ok(()),
            crate::Schedule::Every(ms) => {
                within("period", ms, crate::Schedule::PERIOD_MS_MIN, self.close_ms_max)
            }
            crate::Schedule::AtLeast(ms) => {
                within("time for which a job stays done", ms, 1, self.close_ms_max)
            }
        }
    }

    /// Checks how long a closure (a maintenance block) would last. The bound doesn't depend on the policy, since a
    /// closure may also have no end.
    ///
    /// # Errors
    ///
    /// [`OutOfPolicy`] unless it is 1 ms to 366 days.
    pub fn check_closure(close: CloseFor) -> Result<(), OutOfPolicy> {
        within("closure", close.as_ms(), 1, INTERVAL_MS_MAX)
    }

    /// Checks the life of a key: how long it lasts after its last write.
    ///
    /// # Errors
    ///
    /// [`OutOfPolicy`] unless it is 1 ms to `key_life_ms_max`.
    pub fn check_key_life(&self, life: Ttl) -> Result<(), OutOfPolicy> {
        within("life of a key", life.as_ms(), 1, self.key_life_ms_max)
    }

    /// Checks that a key or a session that began `held_ms` ago may last for `life` more.
    ///
    /// # Errors
    ///
    /// [`OutOfPolicy`] if `key_hold_ms_max` isn't 0 and the sum is above it.
    pub fn check_key_hold(&self, held_ms: u64, life: Ttl) -> Result<(), OutOfPolicy> {
        within("total hold of a key", held_ms.saturating_add(life.as_ms()), 0, self.key_hold_limit_ms())
    }

    /// The longest life that a key or a session may get `held_ms` after it began, in ms.
    pub fn longest_key_life_ms(&self, held_ms: u64) -> u64 {
        self.key_life_ms_max.min(self.key_hold_limit_ms().saturating_sub(held_ms))
    }

    /// Whether any number of keys may have no expiry. None may while `key_hold_ms_max` is set.
    pub fn allows_endless_keys(&self) -> bool {
        self.keys_without_end && self.key_hold_ms_max == 0
    }

    fn key_hold_limit_ms(&self) -> u64 {
        if self.key_hold_ms_max == 0 { u64::MAX } else { self.key_hold_ms_max }
    }

    /// Checks that the limits can work together.
    ///
    /// # Errors
    ///
    /// [`InvalidPolicy`] for the first field that is outside its range.
    pub fn check(&self) -> Result<(), InvalidPolicy> {
        let intervals = [
            ("ttl_ms_min", self.ttl_ms_min, 1, INTERVAL_MS_MAX),
            ("ttl_ms_max", self.ttl_ms_max, self.ttl_ms_min, INTERVAL_MS_MAX),
            ("ttl_ms_default", self.ttl_ms_default, self.ttl_ms_min, self.ttl_ms_max),
            ("total_hold_ms_max", self.total_hold_ms_max, self.ttl_ms_max, INTERVAL_MS_MAX),
            ("wait_ms_max", self.wait_ms_max, 1, INTERVAL_MS_MAX),
            ("lock_delay_ms_max", self.lock_delay_ms_max, 0, INTERVAL_MS_MAX),
            ("close_ms_max", self.close_ms_max, 0, INTERVAL_MS_MAX),
            // A retry after the window counts as a new request. So a tiny window would break guarantee S5: a request id
            // is granted at most once.
            ("retry_window_ms", self.retry_window_ms, 10 * SECOND_MS, INTERVAL_MS_MAX),
            ("waiter_grace_ms", self.waiter_grace_ms, 1, INTERVAL_MS_MAX),
            ("failover_grace_ms", self.failover_grace_ms, 0, INTERVAL_MS_MAX),
            ("key_life_ms_max", self.key_life_ms_max, 1, INTERVAL_MS_MAX),
            ("key_hold_ms_max", self.key_hold_ms_max, 0, INTERVAL_MS_MAX),
        ];
        let counts = [
            ("sessions_max", self.sessions_max, 0, COUNT_MAX),
            ("state_bytes_max", self.state_bytes_max, 1, STATE_BYTES_MAX),
            ("holders_per_resource_max", self.holders_per_resource_max, 1, HOLDERS_MAX),
            ("waiters_per_resource_max", self.waiters_per_resource_max, 0, COUNT_MAX),
            ("waiters_per_namespace_max", self.waiters_per_namespace_max, 0, COUNT_MAX),
            ("waiters_max", self.waiters_max, 0, COUNT_MAX),
            ("leases_per_namespace_max", self.leases_per_namespace_max, 1, COUNT_MAX),
            ("leases_max", self.leases_max, 1, COUNT_MAX),
            ("leases_per_caller_max", self.leases_per_caller_max, 1, COUNT_MAX),
            ("waiters_per_caller_max", self.waiters_per_caller_max, 0, COUNT_MAX),
            ("requests_per_second_per_caller_max", self.requests_per_second_per_caller_max, 0, COUNT_MAX),
            ("keys_without_end_max", self.keys_without_end_max.unwrap_or(0), 0, COUNT_MAX),
        ];
        for (field, found, min, max) in intervals.into_iter().chain(counts) {
            if found < min || found > max {
                return Err(InvalidPolicy { field, found, min, max });
            }
        }
        Ok(())
    }
}

fn within(what: &'static str, found_ms: u64, min_ms: u64, max_ms: u64) -> Result<(), OutOfPolicy> {
    if found_ms < min_ms || found_ms > max_ms {
        return Err(OutOfPolicy { what, found_ms, min_ms, max_ms });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_policy_works() {
        assert_eq!(ClusterPolicy::default().check(), Ok(()));
    }

    #[test]
    fn limits_that_contradict_each_other_are_refused_by_name() {
        let policy = ClusterPolicy { ttl_ms_min: 5_000, ttl_ms_max: 4_000, ..ClusterPolicy::default() };
        assert_eq!(policy.check().unwrap_err().field, "ttl_ms_max");
    }

    /// No value, however large, wraps or panics.
    #[test]
    fn values_at_the_type_limits_are_refused() {
        let policy = ClusterPolicy::default();
        for ms in [0, 1, 3_600_001, 1 << 31, 1 << 53, u64::MAX] {
            assert!(policy.check_ttl(Ttl::from_ms(ms)).is_err(), "{ms}");
        }
        assert!(policy.check_wait(Wait::UpToMs(u64::MAX)).is_err());
        assert!(policy.check_lock_delay(LockDelay::from_ms(60_001)).is_err());
    }
}
