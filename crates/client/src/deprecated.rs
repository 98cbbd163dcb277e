//! Released names that have been replaced.

use crate::client::builder::ClientBuilder;
use std::time::Duration;

impl ClientBuilder {
    /// The former name of [`Self::retry_timeout`].
    #[deprecated(note = "use `retry_timeout`")]
    pub fn patience(self, patience: Duration) -> Self {
        self.retry_timeout(patience)
    }
}

#[cfg(test)]
#[expect(deprecated, reason = "the released names must keep working")]
mod tests {
    use super::*;

    #[test]
    fn patience_sets_the_retry_timeout() {
        let (builder, timeout) = (ClientBuilder::default(), Duration::from_secs(42));
        let old = builder.clone().patience(timeout);
        assert_eq!(format!("{old:?}"), format!("{:?}", builder.retry_timeout(timeout)));
    }
}
