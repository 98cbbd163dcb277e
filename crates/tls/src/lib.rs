//! Reads TLS certificates and keys from PEM files for kunci, and explains what is wrong with them.
//!
//! No error message contains any part of a key.
#![warn(missing_docs)]
#![forbid(unsafe_code)]

mod description;

pub use description::CertificateDescription;

use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{CertificateError, RootCertStore};
use std::io;
use std::path::{Path, PathBuf};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate};

/// Why a TLS file can't be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file can't be read.
    #[error("read {what} {}: {error}", file.display())]
    Read {
        /// The purpose of the file, such as "peer certificate".
        what: &'static str,
        /// The path, as messages show it.
        file: PathBuf,
        /// The system's error.
        error: io::Error,
    },
    /// A file doesn't have the expected content.
    #[error("{what} {}: {found}", file.display())]
    Unfit {
        /// The purpose of the file, such as "peer certificate".
        what: &'static str,
        /// The path, as messages show it.
        file: PathBuf,
        /// What is wrong with it, what is expected, and what to do.
        found: String,
    },
}

/// A PEM file and its purpose, which error messages name.
#[derive(Clone, Copy, Debug)]
pub struct PemFile<'a> {
    /// The purpose of the file, such as "peer certificate".
    pub what: &'static str,
    /// The path, as messages show it.
    pub file: &'a Path,
}

impl PemFile<'_> {
    /// Reads certificates, at least one.
    ///
    /// # Errors
    /// [`TlsError::Read`] if the file can't be read, and [`TlsError::Unfit`] if it isn't PEM or holds no
    /// certificate.
    pub fn certificates(self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let found = CertificateDer::pem_slice_iter(self.text()?.as_bytes()).collect::<Result<Vec<_>, _>>();
        let found = found.map_err(|error| self.not_pem(&error))?;
        if found.is_empty() {
            return Err(self.without_certificate());
        }
        Ok(found)
    }

    /// Reads the certificates of authorities, at least one.
    ///
    /// # Errors
    /// As [`Self::certificates`]. Also [`TlsError::Unfit`] if one of them can't be used as an authority.
    pub fn authorities(self) -> Result<RootCertStore, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in self.certificates()? {
            roots
                .add(certificate)
                .map_err(|error| self.unfit(format!("a certificate in it can't be used: {error}")))?;
        }
        Ok(roots)
    }

    /// Reads a private key.
    ///
    /// # Errors
    /// [`TlsError::Read`] if the file can't be read, and [`TlsError::Unfit`] if it isn't PEM or holds no key
    /// without a passphrase.
    pub fn private_key(self) -> Result<PrivateKeyDer<'static>, TlsError> {
        PrivateKeyDer::from_pem_slice(self.text()?.as_bytes()).map_err(|error| match error {
            pem::Error::NoItemsFound => {
                self.unfit("it holds no private key: expected one in PEM, without a passphrase".to_owned())
            }
            other => self.not_pem(&other),
        })
    }

    /// The error for a file that holds no certificate.
    pub fn without_certificate(self) -> TlsError {
        self.unfit("it holds no certificate: expected PEM, `-----BEGIN CERTIFICATE-----`".to_owned())
    }

    /// The error for a file that can't be used, with `found` as the reason.
    pub fn unfit(self, found: String) -> TlsError {
        TlsError::Unfit { what: self.what, file: self.file.to_owned(), found }
    }

    fn text(self) -> Result<String, TlsError> {
        kunci_process::text_file::read_pem(self.file).map_err(|error| TlsError::Read {
            what: self.what,
            file: self.file.to_owned(),
            error,
        })
    }

    /// The error for a file that isn't valid PEM. It doesn't use the parser's messages, since they quote the file, which
    /// may hold a key.
    fn not_pem(self, error: &pem::Error) -> TlsError {
        let found = match error {
            pem::Error::IllegalSectionStart { .. } | pem::Error::MissingSectionEnd { .. } => {
                r"expected -----BEGIN …----- and -----END …----- on lines of their own; if it was pasted, replace each \n by a line break"
            }
            _ => "expected only Base64 between BEGIN and END, and no passphrase",
        };
        self.unfit(format!("it isn't PEM: {found}"))
    }
}

/// When a certificate expires, in seconds since 1970; `None` if it can't be parsed.
pub fn ends_at(certificate: &CertificateDer<'_>) -> Option<u64> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    u64::try_from(parsed.validity().not_after.timestamp()).ok()
}

/// The subject alternative names of a certificate, each with its kind, such as `dns:db1.corp`,
/// `uri:spiffe://corp/report` and `email:ops@corp`. The common name is left out, since authorities sign any text
/// there.
pub fn identities(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok((_, parsed)) = X509Certificate::from_der(certificate) else { return Vec::new() };
    let Ok(Some(names)) = parsed.subject_alternative_name() else { return Vec::new() };
    let named = names.value.general_names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(format!("dns:{name}")),
        GeneralName::URI(name) => Some(format!("uri:{name}")),
        GeneralName::RFC822Name(name) => Some(format!("email:{name}")),
        _ => None,
    });
    named.collect()
}

/// Describes what is wrong with a certificate, as a phrase without a subject, such as "can't be read".
pub fn fault(error: &CertificateError) -> String {
    match error {
        CertificateError::ExpiredContext { time, not_after } => {
            let seconds = time.as_secs().saturating_sub(not_after.as_secs());
            format!("expired {} ago by this machine's clock", lasting(seconds))
        }
        CertificateError::NotValidYetContext { time, not_before } => {
            let seconds = not_before.as_secs().saturating_sub(time.as_secs());
            format!("is valid only in {} by this machine's clock", lasting(seconds))
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "isn't good for both sides: its extended key usage must be clientAuth and serverAuth".to_owned()
        }
        CertificateError::BadEncoding => "can't be read".to_owned(),
        other => format!("isn't accepted: {other}"),
    }
}

/// Formats a duration roughly, in one unit: seconds, minutes, hours or days.
pub fn lasting(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_certificate_is_its_last_second() {
        let mut params = rcgen::CertificateParams::new(vec!["db1".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2030, 1, 1);
        let made = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
        assert_eq!(ends_at(made.der()), Some(1_893_456_000));
        assert_eq!(ends_at(&CertificateDer::from(vec![7; 30])), None);
    }

    #[test]
    fn the_error_for_a_damaged_key_does_not_depend_on_the_key() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for line_break in [r"\n", " ", "", "\n!"] {
            let errors = || {
                let key = rcgen::KeyPair::generate().unwrap().serialize_pem();
                std::fs::write(&file, key.replace('\n', line_break)).unwrap();
                let pem = PemFile { what: "key", file: file.path() };
                format!("{} {}", pem.private_key().unwrap_err(), pem.certificates().unwrap_err())
            };
            assert_eq!(errors(), errors());
            assert!(errors().contains("it isn't PEM"), "{}", errors());
        }
    }

    #[test]
    fn no_certificate_is_lost_from_files_that_were_saved_on_windows_and_joined() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let pem = rcgen::generate_simple_self_signed([]).unwrap().cert.pem().replace('\n', "\r\n");
        std::fs::write(&file, [format!("\u{feff}{pem}").repeat(2).as_bytes(), b"caf\xe9"].concat()).unwrap();
        assert_eq!(PemFile { what: "authority", file: file.path() }.certificates().unwrap().len(), 2);
    }

    #[test]
    fn a_file_of_another_kind_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let key = directory.path().join("a.key");
        std::fs::write(&key, rcgen::KeyPair::generate().unwrap().serialize_pem()).unwrap();
        let file = PemFile { what: "certificate", file: &key };
        let expected = format!("certificate {}: it holds no certificate: expected PEM", key.display());
        assert!(file.certificates().unwrap_err().to_string().starts_with(&expected));
        assert!(file.private_key().is_ok());
        let missing = PemFile { what: "key", file: Path::new("none") };
        assert_eq!(
            missing.private_key().unwrap_err().to_string(),
            "read key none: No such file or directory (os error 2)"
        );
    }
}
