//! The errors for values that the policy doesn't allow. Their texts name the limit, because clients of Redis and etcd see no fields.

use super::{PolicyBody, TIME_UNITS, in_largest_unit};
use crate::wire::code::Code;
use crate::wire::problem::Problem;
use kunci_types::{InvalidPolicy, OutOfPolicy};

impl From<OutOfPolicy> for Problem {
    fn from(out: OutOfPolicy) -> Self {
        let OutOfPolicy { what, found_ms, min_ms, max_ms } = out;
        // The request's field, and the policy's limits below and above. The texts are those of `ClusterPolicy`'s checks.
        let (field, below, above) = match what {
            "lease duration" => (Some("leaseDurationMs"), Some("ttlMsMin"), Some("ttlMsMax")),
            "session duration" => (Some("ttlMs"), Some("ttlMsMin"), Some("ttlMsMax")),
            "wait" => (Some("waitTimeoutMs"), None, Some("waitMsMax")),
            "lock-delay" => (Some("lockDelayMs"), None, Some("lockDelayMsMax")),
            "closing time" => (Some("closeMs"), None, Some("closeMsMax")),
            "period" => (Some("everyMs"), None, Some("closeMsMax")),
            "pause after a failure" => (Some("retryAfterMs"), None, Some("closeMsMax")),
            "time for which a job stays done" => (Some("atLeastMs"), None, Some("closeMsMax")),
            "closure" => (Some("forMs"), None, None),
            "life of a key" => (Some("keyLifeMsMax"), None, Some("keyLifeMsMax")),
            "total hold of a key" => (Some("keyHoldMsMax"), None, Some("keyHoldMsMax")),
            _ => (None, None, None),
        };
        let limit = if found_ms < min_ms { below } else { above };
        let limit = limit.map(|name| format!("; the policy's {name} sets the limit")).unwrap_or_default();
        let [found, min, max] = [found_ms, min_ms, max_ms].map(|ms| in_largest_unit(ms, &TIME_UNITS));
        let detail = format!("{what} of {found} is out of policy: expected {min} to {max}{limit}");
        Self {
            field: field.map(str::to_owned),
            found_ms: Some(found_ms),
            min_ms: Some(min_ms),
            max_ms: Some(max_ms),
            ..Self::new(Code::OutOfPolicy, detail)
        }
    }
}

impl From<InvalidPolicy> for Problem {
    fn from(invalid: InvalidPolicy) -> Self {
        let InvalidPolicy { field, found, min, max } = invalid;
        let field = PolicyBody::field_name(field);
        let [found, least, most] = [found, min, max].map(|value| PolicyBody::value_text(&field, value));
        let bounds = match field.as_str() {
            "ttlMsMax" => "; it can't be below ttlMsMin",
            "ttlMsDefault" => "; ttlMsMin and ttlMsMax set these limits",
            "totalHoldMsMax" => "; it can't be below ttlMsMax",
            _ => "",
        };
        let detail = format!("policy field {field} is {found}: expected {least} to {most}{bounds}");
        Self { field: Some(field), min: Some(min), max: Some(max), ..Self::new(Code::OutOfPolicy, detail) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_types::{CloseFor, ClusterPolicy, LockDelay, Ttl, Wait};

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn each_check_of_a_time_names_its_limit_and_shows_times_as_typed() {
        let mut policy = ClusterPolicy::of_new_cluster();
        policy.key_hold_ms_max = 2 * HOUR_MS;
        for (checked, found, expected, limit) in [
            (policy.check_ttl(Ttl::from_ms(30 * HOUR_MS)), "30h", "1s to 1h", "ttlMsMax"),
            (policy.check_ttl(Ttl::from_ms(500)), "500ms", "1s to 1h", "ttlMsMin"),
            (policy.check_wait(Wait::UpToMs(90 * 60_000)), "90m", "1ms to 1h", "waitMsMax"),
            (policy.check_lock_delay(LockDelay::from_ms(601_000)), "601s", "0 to 10m", "lockDelayMsMax"),
            (policy.check_close(CloseFor::from_ms(36 * 24 * HOUR_MS)), "36d", "0 to 35d", "closeMsMax"),
            (policy.check_key_life(Ttl::from_ms(25 * HOUR_MS)), "25h", "1ms to 1d", "keyLifeMsMax"),
            (policy.check_key_hold(HOUR_MS, Ttl::from_ms(2 * HOUR_MS)), "3h", "0 to 2h", "keyHoldMsMax"),
        ] {
            let detail = Problem::from(checked.unwrap_err()).detail;
            let end = format!(
                " of {found} is out of policy: expected {expected}; the policy's {limit} sets the limit"
            );
            assert!(detail.ends_with(&end), "{detail}");
        }
    }

    #[test]
    fn a_limit_that_contradicts_another_names_both() {
        let policy = ClusterPolicy { ttl_ms_max: 30 * HOUR_MS, ..ClusterPolicy::default() };
        let invalid = policy.check().unwrap_err();
        assert_eq!(
            Problem::from(invalid).detail,
            "policy field totalHoldMsMax is 1d: expected 30h to 366d; it can't be below ttlMsMax"
        );
    }
}
