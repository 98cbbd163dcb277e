//! Names of earlier releases.

/// The deprecated name of [`crate::ReplicationMode`].
// A type alias could warn its users, but would break their imports of variants.
pub use crate::words::ReplicationMode as AgreementName;

#[cfg(test)]
mod tests {
    use crate::AgreementName::{self, Priority};

    #[test]
    fn the_replication_mode_keeps_its_released_name() {
        assert_eq!(AgreementName::parse("priority"), Some(Priority));
    }
}
