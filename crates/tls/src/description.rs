//! Reads whom a certificate is for, who issued it, and when it is valid.

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use std::net::IpAddr;
use x509_parser::prelude::{FromDer as _, GeneralName, ParsedExtension, X509Certificate};

/// What a certificate says. No signature is verified, so this finds mistakes and proves nothing.
#[derive(Clone, Debug)]
pub struct CertificateDescription {
    /// The certificate itself.
    pub der: CertificateDer<'static>,
    /// The id in its name `node-ID.kunci`, if it is a node's.
    pub node_id: Option<u64>,
    /// Its other DNS names, and its IP addresses.
    pub hosts: Vec<String>,
    /// Its public key, without the identifier of the algorithm.
    pub public_key: Vec<u8>,
    /// Its first valid second, since 1970.
    pub starts_at: u64,
    /// Its last valid second, since 1970.
    pub ends_at: u64,
    subject: NamedKey,
    issuer: NamedKey,
}

/// A distinguished name, and the key identifier that tells two authorities of one name apart.
#[derive(Clone, Debug)]
struct NamedKey {
    name: String,
    key_id: Option<Vec<u8>>,
}

impl CertificateDescription {
    /// Describes a certificate; `None` if it can't be parsed.
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        let [mut subject, mut issuer] =
            [parsed.subject(), parsed.issuer()].map(|name| NamedKey { name: name.to_string(), key_id: None });
        let mut hosts = Vec::new();
        for extension in parsed.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectAlternativeName(names) => {
                    hosts.extend(names.general_names.iter().filter_map(host));
                }
                ParsedExtension::SubjectKeyIdentifier(id) => subject.key_id = Some(id.0.to_vec()),
                ParsedExtension::AuthorityKeyIdentifier(id) => {
                    issuer.key_id = id.key_identifier.as_ref().map(|id| id.0.to_vec());
                }
                _ => {}
            }
        }
        let id_in = |name: &String| name.strip_prefix("node-")?.strip_suffix(".kunci")?.parse::<u64>().ok();
        let node_id = hosts.iter().find_map(id_in);
        hosts.retain(|name| id_in(name).is_none());
        let validity = parsed.validity();
        let [starts_at, ends_at] = [validity.not_before, validity.not_after]
            .map(|time| u64::try_from(time.timestamp()).unwrap_or_default());
        let (der, public_key) =
            (certificate.clone().into_owned(), parsed.public_key().subject_public_key.data.to_vec());
        Some(Self { der, node_id, hosts, public_key, starts_at, ends_at, subject, issuer })
    }

    /// Whether a client that connects to `host`, a DNS name or an IP address, accepts the certificate's names.
    pub fn covers(&self, host: &str) -> bool {
        match (ParsedCertificate::try_from(&self.der), ServerName::try_from(host)) {
            (Ok(parsed), Ok(name)) => verify_server_name(&parsed, &name).is_ok(),
            _ => false,
        }
    }

    /// Whether it names `authority` as its issuer.
    pub fn is_issued_by(&self, authority: &Self) -> bool {
        let key_ids = self.issuer.key_id.as_ref().zip(authority.subject.key_id.as_ref());
        self.issuer.name == authority.subject.name && key_ids.is_none_or(|(named, own)| named == own)
    }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let ipv4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            Some(ipv4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?.to_string())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_compared_as_a_client_does() {
        let names = ["node-7.kunci", "db1", "*.example.org", "10.0.0.1", "fd00::1"].map(str::to_owned);
        let made = rcgen::generate_simple_self_signed(names.clone()).unwrap();
        let read = CertificateDescription::of(made.cert.der()).unwrap();

        assert_eq!((read.node_id, &read.hosts[..]), (Some(7), &names[1..]));
        assert!(["DB1", "a.example.org", "10.0.0.1", "fd00:0::1"].iter().all(|host| read.covers(host)));
        assert!(!["db2", "a.b.example.org", "10.0.0.2", ""].iter().any(|host| read.covers(host)));
    }
}
