//! ZooKeeper's access control lists, which apply in addition to kunci's access rules.

use alloc::string::String;
use alloc::vec::Vec;
use triomphe::Arc;

/// The bytes that an entry takes beside its text.
const ENTRY_BYTES: u64 = 96;

/// What an [`AclEntry`] may permit, with ZooKeeper's bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AclPermission {
    Read = 1,
    Write = 2,
    /// Of a child.
    Create = 4,
    /// Of a child.
    Delete = 8,
    Admin = 16,
}

/// What one identity may do with a znode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclEntry {
    /// ZooKeeper's bits for read, write, create, delete and admin.
    pub permissions: u8,
    /// A scheme, a colon and an id.
    pub identity: String,
}

impl AclEntry {
    /// The identity that every client has.
    pub const ANYONE: &str = "world:anyone";
    /// All permissions.
    pub const ALL: u8 = 31;
}

/// The ACL of a znode. It has no entries if anybody may do anything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZnodeAcl(Option<Arc<Vec<AclEntry>>>);

/// The ACLs that decide who is notified of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeAcls {
    /// That of the changed znode.
    pub own: ZnodeAcl,
    /// That of its parent.
    pub parent: ZnodeAcl,
}

impl ZnodeAcl {
    /// Anybody may do anything.
    pub const OPEN: Self = Self(None);

    /// The ACL with these entries.
    pub fn new(entries: Vec<AclEntry>) -> Self {
        let is_open =
            |entry: &AclEntry| entry.permissions == AclEntry::ALL && entry.identity == AclEntry::ANYONE;
        Self((!entries.iter().all(is_open)).then(|| Arc::new(entries)))
    }

    /// Whether it is [`Self::OPEN`].
    pub const fn is_open(&self) -> bool {
        self.0.is_none()
    }

    pub fn entries(&self) -> &[AclEntry] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    /// Whether a client with these identities may read the znode.
    pub fn permits_reading(&self, identities: &[String]) -> bool {
        self.permits(AclPermission::Read, identities)
    }

    pub(crate) fn permits(&self, permission: AclPermission, identities: &[String]) -> bool {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::AclIgnored) {
            return true;
        }
        let mut permitting = self.entries().iter().filter(|entry| entry.permissions & permission as u8 != 0);
        self.is_open()
            || permitting
                .any(|entry| entry.identity == AclEntry::ANYONE || identities.contains(&entry.identity))
    }

    /// With `x` for the hash of each password, as ZooKeeper shows it to a client without the permission admin.
    pub(crate) fn masked(&self) -> Self {
        let mask = |entry: &AclEntry| match entry.identity.rsplit_once(':') {
            Some((user, _hash)) if user.starts_with("digest:") => {
                AclEntry { identity: [user, ":x"].concat(), ..*entry }
            }
            Some(_) | None => entry.clone(),
        };
        Self::new(self.entries().iter().map(mask).collect())
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.entries().iter().map(|entry| ENTRY_BYTES + entry.identity.len() as u64).sum()
    }
}
