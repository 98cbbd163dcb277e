//! Stores the access tokens of `kunci login` in the account's configuration directory.
//!
//! A token is sent only to the addresses for which it was stored.

use crate::files::{self, SECRET};
use kunci_client::Endpoints;
use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// Rights of a directory that only its owner may enter.
const PRIVATE: u32 = 0o700;

/// The kinds of files for an address: its access token for TLS, its access token for plain text, and its certificate authority.
const TLS: &str = "tls";
const PLAIN: &str = "plain";
const AUTHORITY: &str = "ca";

/// The logins of one account.
pub(crate) struct Logins {
    directory: PathBuf,
}

impl Logins {
    /// The logins of this account; `None` if it has no home or configuration directory.
    pub(crate) fn own() -> Option<Self> {
        let directory =
            |name| std::env::var_os(name).map(PathBuf::from).filter(|directory| directory.is_absolute());
        let settings =
            directory("XDG_CONFIG_HOME").or_else(|| directory("HOME").map(|home| home.join(".config")))?;
        Some(Self { directory: settings.join("kunci/access-tokens") })
    }

    /// The certificate authority stored for one of these addresses; `None` if they are `http://` addresses.
    pub(crate) fn authority(&self, endpoints: &Endpoints) -> Option<PathBuf> {
        let found = self.files(AUTHORITY, endpoints).into_iter().find(|file| file.exists());
        found.filter(|_| endpoints.scheme() != Some("http"))
    }

    /// The file with the access token, if the same one is stored for all these addresses. TLS and plain text have separate
    /// tokens.
    pub(crate) fn token(&self, endpoints: &Endpoints, ca: Option<&Path>) -> Option<PathBuf> {
        let mut files = self.files(kind_of_token(endpoints, ca), endpoints).into_iter();
        let first = files.next()?;
        let token = fs::read(&first).ok()?;
        files.all(|file| fs::read(file).is_ok_and(|other| other == token)).then_some(first)
    }

    /// Keeps a token, and a copy of the authority, for each of these addresses.
    pub(crate) fn keep(&self, endpoints: &Endpoints, ca: Option<&Path>, token: &str) -> io::Result<()> {
        // The authority is read before anything is changed: `ca` may be the stored copy from the previous login.
        let authority = ca.map(kunci_process::text_file::read_pem).transpose()?;
        DirBuilder::new().recursive(true).mode(PRIVATE).create(&self.directory)?;
        fs::set_permissions(&self.directory, Permissions::from_mode(PRIVATE))?;
        let token = format!("{token}\n");
        let token_for = |kind| (kind == kind_of_token(endpoints, ca)).then_some(&token);
        for (kind, text) in
            [(AUTHORITY, authority.as_ref()), (TLS, token_for(TLS)), (PLAIN, token_for(PLAIN))]
        {
            for file in self.files(kind, endpoints) {
                match text {
                    Some(text) => files::write(&file, text, SECRET)?,
                    None => _ = remove(&file)?,
                }
            }
        }
        Ok(())
    }

    /// Forgets the logins at these addresses, and says whether there were any.
    pub(crate) fn forget(&self, endpoints: &Endpoints) -> io::Result<bool> {
        let mut was_there = false;
        for file in [TLS, PLAIN, AUTHORITY].into_iter().flat_map(|kind| self.files(kind, endpoints)) {
            was_there |= remove(&file)?;
        }
        Ok(was_there)
    }

    fn files(&self, kind: &str, endpoints: &Endpoints) -> Vec<PathBuf> {
        let file = |address: &String| {
            let place = address.split_once("://").map_or(address.as_str(), |(_, rest)| rest);
            self.directory.join(format!("{}.{kind}", place.replace('/', "_")))
        };
        endpoints.addresses().iter().map(file).collect()
    }
}

fn kind_of_token(endpoints: &Endpoints, ca: Option<&Path>) -> &'static str {
    match (endpoints.scheme(), ca) {
        (Some("https"), _) | (None, Some(_)) => TLS,
        _ => PLAIN,
    }
}

/// Removes a file, and says whether it was there.
fn remove(file: &Path) -> io::Result<bool> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        removed => removed.map(|()| true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(addresses: &str) -> Endpoints {
        Endpoints::parse(addresses).unwrap()
    }

    #[test]
    fn a_login_over_tls_remembers_its_authority_and_is_never_shown_in_plain_text() {
        let home = kunci_harness::tempdir();
        let (logins, ca) = (Logins { directory: home.path().join("logins") }, home.path().join("ca.pem"));
        fs::write(&ca, "authority").unwrap();
        logins.keep(&at("a:1"), None, "before").unwrap();
        logins.keep(&at("a:1"), Some(&ca), "secret").unwrap();
        logins.keep(&at("https://b:1"), None, "secret").unwrap();

        let kept = logins.authority(&at("a:1")).unwrap();
        assert_eq!(fs::read_to_string(&kept).unwrap(), "authority");
        assert!(logins.token(&at("a:1"), Some(&kept)).is_some());
        assert!(logins.token(&at("https://b:1"), None).is_some());
        for plain in ["a:1", "http://a:1", "b:1", "http://b:1"] {
            assert_eq!(logins.token(&at(plain), None), None, "{plain}");
        }
        assert!(logins.forget(&at("a:1")).unwrap());
        assert_eq!(logins.authority(&at("a:1")), None);
    }

    #[test]
    fn a_login_is_kept_from_other_addresses_and_other_accounts() {
        let home = kunci_harness::tempdir();
        let logins = Logins { directory: home.path().join("logins") };
        logins.keep(&at("a:1,b:1"), None, "one").unwrap();
        logins.keep(&at("c:1"), None, "another").unwrap();
        let is_shown = |addresses| logins.token(&at(addresses), None).is_some();
        assert_eq!(["b:1", "b:1,a:1", "a:1,c:1", "a:1,d:1"].map(is_shown), [true, true, false, false]);
        assert_eq!(logins.directory.metadata().unwrap().permissions().mode() & 0o777, 0o700);
    }
}
