//! What a client has proved: an access token for kunci's rules, and identities for the ACLs of znodes.

use super::fault::{KeeperCode, Rejection, Served};
use super::jute::JuteReader;
use crate::ProtocolClient;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kunci_core::key::tree::{AclEntry, ZnodeAcl};
use sha1::{Digest as _, Sha1};

/// The most entries of an ACL, and the most identities of a client.
const ENTRIES_MAX: usize = 16;
const IDENTITY_BYTES_MAX: usize = 512;
/// In the ACL of a request it stands for each identity of the client.
const CREATOR: &str = "auth:";

/// The content of one `addAuth`.
pub(super) struct DigestLogin {
    pub(super) access_token: String,
    identity: String,
}

impl DigestLogin {
    pub(super) fn parse(bytes: &[u8]) -> Self {
        let text = String::from_utf8_lossy(bytes);
        let (user, token) = text.split_once(':').unwrap_or(("", &text));
        Self {
            access_token: token.to_owned(),
            identity: format!("digest:{user}:{}", STANDARD.encode(Sha1::digest(bytes))),
        }
    }
}

/// The credentials of one connection.
pub(super) struct KeeperCredentials {
    /// That of the last `addAuth`.
    pub(super) access_token: Option<String>,
    pub(super) identities: Vec<String>,
}

impl KeeperCredentials {
    pub(super) fn of(client: &ProtocolClient) -> Self {
        let identities = client.identities.iter().take(1).map(|name| format!("x509:{name}")).collect();
        Self { access_token: None, identities }
    }

    /// Keeps the newest identities, so that a client can change its token any number of times.
    pub(super) fn add(&mut self, DigestLogin { access_token, identity }: DigestLogin) {
        self.access_token = Some(access_token);
        if identity.len() <= IDENTITY_BYTES_MAX && !self.identities.contains(&identity) {
            self.identities.insert(0, identity);
            self.identities.truncate(ENTRIES_MAX);
        }
    }

    /// Puts the client's identities in place of the scheme `auth`.
    pub(super) fn resolve(&self, acl: &ZnodeAcl) -> Served<ZnodeAcl> {
        let mut entries = Vec::new();
        for entry in acl.entries() {
            if entry.identity != CREATOR {
                entries.push(entry.clone());
            } else if self.identities.is_empty() {
                return Err(invalid("names its creator, who has no identity: call addAuth first"));
            } else {
                entries.extend(
                    self.identities.iter().map(|identity| AclEntry { identity: identity.clone(), ..*entry }),
                );
            }
        }
        if entries.len() > ENTRIES_MAX { Err(wrong_count(entries.len())) } else { Ok(ZnodeAcl::new(entries)) }
    }
}

/// Reads the ACL of a create.
pub(super) fn read_acl(reader: &mut JuteReader<'_>) -> Served<ZnodeAcl> {
    let count = usize::try_from(reader.int()?).unwrap_or(0);
    if !(1..=ENTRIES_MAX).contains(&count) {
        return Err(wrong_count(count));
    }
    let mut entries = Vec::new();
    for _ in 0..count {
        let permissions = reader.int()?.to_le_bytes()[0] & AclEntry::ALL;
        let identity = match (reader.bytes()?, str::from_utf8(reader.bytes()?)) {
            (b"world", Ok("anyone")) if count == 1 && permissions == AclEntry::ALL => {
                return Ok(ZnodeAcl::OPEN);
            }
            (b"world", Ok("anyone")) => AclEntry::ANYONE.to_owned(),
            (b"auth", _) => CREATOR.to_owned(),
            (b"digest", Ok(id)) if id.len() <= IDENTITY_BYTES_MAX && id.split(':').count() == 2 => {
                format!("digest:{id}")
            }
            _ => {
                return Err(invalid(
                    "has an entry that kunci can't enforce: expected world:anyone, auth or digest:NAME:HASH",
                ));
            }
        };
        let entry = AclEntry { permissions, identity };
        if !entries.contains(&entry) {
            entries.push(entry);
        }
    }
    Ok(ZnodeAcl::new(entries))
}

fn wrong_count(count: usize) -> Rejection {
    invalid(&format!("has {count} entries: expected 1 to {ENTRIES_MAX}"))
}

pub(super) fn invalid(why: &str) -> Rejection {
    Rejection::new(KeeperCode::InvalidAcl, "acl", format!("an ACL {why}"))
}
