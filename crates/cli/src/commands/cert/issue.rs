//! Creates certificates in memory, with the names, key usages and validity that a cluster needs.

use jiff::Timestamp;
use kunci_server::CertificateDescription;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType, date_time_ymd,
};
use std::net::IpAddr;
use std::time::Duration;

/// A certificate is valid from this long before now, since the clocks of other machines may be behind.
const EARLIER: Duration = Duration::from_secs(60 * 60);

/// A certificate and its key, as PEM.
pub(super) struct Issued {
    pub(super) certificate: String,
    /// The secret key.
    pub(super) key: String,
    /// The names that the certificate is for.
    pub(super) names: Vec<String>,
    /// When it expires.
    pub(super) ends: Timestamp,
}

/// The authority that signs the certificates of a cluster.
pub(super) struct Authority(Issuer<'static, KeyPair>);

/// The names that a certificate is for.
pub(super) struct CertifiedNames {
    names: Vec<String>,
    sans: Vec<SanType>,
}

impl CertifiedNames {
    /// A node's names: `node-ID.kunci`, by which the other members know it, and the hosts by which clients reach it.
    ///
    /// # Errors
    /// When a host can't stand in a certificate.
    pub(super) fn of_node(id: u64, hosts: &[String]) -> Result<Self, rcgen::Error> {
        let names: Vec<String> =
            std::iter::once(format!("node-{id}.kunci")).chain(hosts.iter().cloned()).collect();
        let san = |name: &String| match name.parse::<IpAddr>() {
            Ok(address) => Ok(SanType::IpAddress(address)),
            Err(_) => name.as_str().try_into().map(SanType::DnsName),
        };
        let sans = names.iter().map(san).collect::<Result<_, _>>()?;
        Ok(Self { names, sans })
    }

    /// A client's name: `urn:kunci:caller:NAME`, percent-encoded where a URI requires it.
    ///
    /// # Errors
    /// When the name can't stand in a certificate.
    pub(super) fn of_client(caller: &str) -> Result<Self, rcgen::Error> {
        const ENCODED: &AsciiSet =
            &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/').remove(b'@');
        let name = format!("urn:kunci:caller:{}", utf8_percent_encode(caller, ENCODED));
        let san = SanType::URI(name.as_str().try_into()?);
        Ok(Self { names: vec![name], sans: vec![san] })
    }
}

impl Authority {
    /// Creates an authority that can sign certificates of nodes and clients, but no further authority.
    ///
    /// Its name ends in digits of its key. With two authorities of one name, TLS would report a mix-up as a bad signature.
    pub(super) fn make(name: &str, days: u32) -> Result<(Self, Issued), rcgen::Error> {
        let key = KeyPair::generate()?;
        let digits: String =
            key.public_key_raw().iter().rev().take(6).map(|byte| format!("{byte:02x}")).collect();
        let (mut params, ends) = params(&format!("{name} {digits}"), days)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key)?.pem();
        let made = Issued { certificate, key: key.serialize_pem(), names: Vec::new(), ends };
        Ok((Self(Issuer::new(params, key)), made))
    }

    /// An existing authority.
    pub(super) fn of(certificate: &CertificateDescription, key: KeyPair) -> Result<Self, rcgen::Error> {
        Issuer::from_ca_cert_der(&certificate.der, key).map(Self)
    }

    /// Makes a certificate that serves as a server's and as a client's.
    pub(super) fn issue(&self, names: &CertifiedNames, days: u32) -> Result<Issued, rcgen::Error> {
        let (mut params, ends) = params(names.names.first().map_or("", String::as_str), days)?;
        params.subject_alt_names.clone_from(&names.sans);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.0)?.pem();
        Ok(Issued { certificate, key: key.serialize_pem(), names: names.names.clone(), ends })
    }
}

/// The parts that all certificates share, and when this one expires.
fn params(name: &str, days: u32) -> Result<(CertificateParams, Timestamp), rcgen::Error> {
    let now = Duration::from_secs(kunci_process::since_1970().as_secs());
    let end = now + Duration::from_secs(u64::from(days) * 86_400);
    let since_1970 = date_time_ymd(1970, 1, 1);
    let mut params = CertificateParams::default();
    params.not_before = since_1970 + now.saturating_sub(EARLIER);
    params.not_after = since_1970 + end;
    params.distinguished_name.push(DnType::CommonName, name);
    let ends =
        Timestamp::from_second(i64::try_from(end.as_secs()).unwrap_or(i64::MAX)).unwrap_or(Timestamp::MAX);
    Ok((params, ends))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(hosts: &[&str]) -> Result<CertifiedNames, rcgen::Error> {
        CertifiedNames::of_node(3, &hosts.iter().map(|host| (*host).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn a_host_is_a_name_or_an_address_that_a_certificate_can_hold() {
        let good = names(&["db3.example.org", "10.0.0.3", "fd00::3"]).unwrap();
        assert_eq!(good.names, ["node-3.kunci", "db3.example.org", "10.0.0.3", "fd00::3"]);
        assert!(matches!(
            good.sans[..],
            [SanType::DnsName(_), SanType::DnsName(_), SanType::IpAddress(_), SanType::IpAddress(_)]
        ));
        assert!(names(&["dü.example"]).is_err());
    }

    #[test]
    fn a_caller_has_one_name_whatever_is_in_it() {
        let name = |caller| CertifiedNames::of_client(caller).unwrap().names.concat();
        assert_eq!(name("jobs/report"), "urn:kunci:caller:jobs/report");
        assert_eq!(name("é %2F"), "urn:kunci:caller:%C3%A9%20%252F");
    }
}
