//! Checks that the times in which clients believed they held a lock never overlap (guarantee S1, one holder), and follow the
//! order of their fencing tokens (S2, tokens grow).

use anyhow::{Context, bail};

/// One lock as its holder saw it. The times are nanoseconds of `CLOCK_MONOTONIC`, which all processes share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HolderBelief<'a> {
    resource: u64,
    token: u64,
    pub(crate) from_ns: u64,
    until_ns: u64,
    pub(crate) driver: &'a str,
}

impl<'a> HolderBelief<'a> {
    /// Parses one line in which a driver, the process that uses the library under test, reports a lock that it held.
    pub(crate) fn read(driver: &'a str, line: &str) -> anyhow::Result<Self> {
        let read = || {
            let numbers = line.strip_prefix("belief ")?.split(' ').map(|number| number.parse().ok());
            let [resource, token, from_ns, until_ns] =
                numbers.collect::<Option<Vec<_>>>()?.try_into().ok()?;
            (from_ns <= until_ns).then_some(Self { resource, token, from_ns, until_ns, driver })
        };
        read().with_context(|| {
            format!("{driver}: found `{line}`, expected `belief <n> <token> <from> <until>`")
        })
    }
}

/// Fails if a client believed in its lock after the next holder of that resource had begun.
pub(crate) fn check(beliefs: &mut [HolderBelief]) -> anyhow::Result<()> {
    beliefs.sort_unstable();
    for (one, next) in beliefs.iter().zip(beliefs.iter().skip(1)) {
        if one.resource == next.resource && (one.token == next.token || one.until_ns >= next.from_ns) {
            bail!("two clients believed in one lock:\n{one:?}\n{next:?}");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passes(lines: [&str; 2]) -> bool {
        check(&mut lines.map(|line| HolderBelief::read("driver", line).unwrap())).is_ok()
    }

    #[test]
    fn holders_of_one_resource_follow_each_other_in_the_order_of_their_tokens() {
        assert!(passes(["belief 0 8 21 30", "belief 0 7 10 20"]));
        assert!(passes(["belief 0 7 10 20", "belief 1 8 10 20"]), "two resources");
        assert!(!passes(["belief 0 7 10 25", "belief 0 8 21 30"]), "at one time");
        assert!(!passes(["belief 0 8 10 20", "belief 0 7 21 30"]), "a smaller token later");
        assert!(!passes(["belief 0 7 10 20", "belief 0 7 21 30"]), "one token twice");
    }
}
