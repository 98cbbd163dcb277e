//! The cryptography of a client: aws-lc, with random bytes from the operating system.
//!
//! aws-lc seeds its own generator from the jitter of the processor, which takes some 50 ms in each process. That is most of the time
//! of a command. A handshake needs that generator only to sign with a client certificate, or for a server that refuses X25519.

use aws_lc_rs::agreement::{PrivateKey, PublicKey, UnparsedPublicKey, X25519, agree};
use rustls::crypto::{
    ActiveKeyExchange, CryptoProvider, GetRandomFailed, SecureRandom, SharedSecret, SupportedKxGroup,
};
use rustls::{Error, NamedGroup, PeerMisbehaved};

/// The default provider of rustls, with the same algorithms in the same order.
pub(super) fn provider() -> CryptoProvider {
    let mut provider = rustls::crypto::aws_lc_rs::default_provider();
    provider.secure_random = &SystemRandom;
    for group in provider.kx_groups.iter_mut().filter(|group| group.name() == NamedGroup::X25519) {
        *group = &SystemRandom;
    }
    provider
}

#[derive(Debug)]
struct SystemRandom;

impl SecureRandom for SystemRandom {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        kunci_process::fill_random(bytes).map_err(|_| GetRandomFailed)
    }
}

impl SupportedKxGroup for SystemRandom {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        // Any 32 bytes are a private key (RFC 7748, section 6.1).
        let mut secret = [0; 32];
        self.fill(&mut secret)?;
        let private = PrivateKey::from_private_key(&X25519, &secret).map_err(|_| GetRandomFailed)?;
        let public = private.compute_public_key().map_err(|_| GetRandomFailed)?;
        Ok(Box::new(KeyPair { private, public }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

/// The keys of one handshake.
struct KeyPair {
    private: PrivateKey,
    public: PublicKey,
}

impl ActiveKeyExchange for KeyPair {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let (peer, refusal) = (UnparsedPublicKey::new(&X25519, peer), PeerMisbehaved::InvalidKeyShare.into());
        agree(&self.private, peer, refusal, |secret| Ok(secret.into()))
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_ref()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::crypto::aws_lc_rs::kx_group;

    #[test]
    fn it_agrees_with_rustls_and_has_new_keys_each_time() {
        let (own, other) = (SystemRandom.start().unwrap(), kx_group::X25519.start().unwrap());
        let (own_key, other_key) = (own.pub_key().to_vec(), other.pub_key().to_vec());

        assert_eq!(
            own.complete(&other_key).unwrap().secret_bytes(),
            other.complete(&own_key).unwrap().secret_bytes()
        );
        assert_ne!(SystemRandom.start().unwrap().pub_key(), own_key);
    }

    #[test]
    fn a_key_of_low_order_or_of_another_length_is_refused() {
        for key in [&[0; 32][..], &[9; 31]] {
            assert!(SystemRandom.start().unwrap().complete(key).is_err());
        }
    }
}
