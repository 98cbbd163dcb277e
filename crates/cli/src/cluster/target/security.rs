//! The flags for TLS files and the access token. A flag overrides the environment, which overrides `kunci login`.

use crate::cluster::login_file::Logins;
use crate::exit::Failure;
use clap::Args;
use kunci_api::wire::native::Secret;
use kunci_client::{Client, ClientBuilder, Endpoints};
use std::path::{Path, PathBuf};

/// The variables that name the files where no option does.
const CA: &str = "KUNCI_CA_FILE";
const CERT: &str = "KUNCI_CERT_FILE";
const KEY: &str = "KUNCI_KEY_FILE";
/// The file with the access token.
pub(crate) const TOKEN_FILE: &str = "KUNCI_ACCESS_TOKEN_FILE";
/// The access token itself.
pub(crate) const TOKEN: &str = "KUNCI_ACCESS_TOKEN";

/// All these variables.
pub(crate) const VARIABLES: [&str; 5] = [CA, CERT, KEY, TOKEN_FILE, TOKEN];

/// Files for TLS, and the access token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct SecurityArgs {
    /// The certificate authority (CA) that signed the nodes' certificates, such as the ca.pem of `kunci cert ca`. With
    /// this option, every connection uses TLS. Environment: KUNCI_CA_FILE.
    #[arg(long, value_name = "FILE", help_heading = "TLS and access")]
    ca: Option<PathBuf>,
    /// Your client certificate, for nodes that ask for one. Environment: KUNCI_CERT_FILE.
    #[arg(long, value_name = "FILE", help_heading = "TLS and access")]
    cert: Option<PathBuf>,
    /// The private key of --cert. Environment: KUNCI_KEY_FILE.
    #[arg(long, value_name = "FILE", help_heading = "TLS and access")]
    key: Option<PathBuf>,
    /// The file with your access token. Environment: KUNCI_ACCESS_TOKEN_FILE, or the token itself in
    /// KUNCI_ACCESS_TOKEN. Default: the token that `kunci login` stored.
    #[arg(long, value_name = "FILE", help_heading = "TLS and access")]
    access_token_file: Option<PathBuf>,
    /// From the environment only: every account of a machine sees arguments.
    #[arg(skip)]
    access_token: Option<Secret>,
    /// The file that `kunci login` kept, if no other access token was named.
    #[arg(skip)]
    login: Option<PathBuf>,
}

impl SecurityArgs {
    /// These options; the environment fills in the ones that weren't given, and then `kunci login`.
    pub(crate) fn or_environment(&self, endpoints: &Endpoints) -> Self {
        // An empty variable counts as unset.
        let named = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let Self { ca, cert, key, access_token_file, .. } = self.clone();
        let access_token_file = access_token_file.or_else(|| named(TOKEN_FILE));
        let access_token =
            std::env::var(TOKEN).ok().filter(|token| !token.is_empty() && access_token_file.is_none());
        let ca = ca.or_else(|| named(CA)).or_else(|| Logins::own()?.authority(endpoints));
        let logins = Logins::own().filter(|_| access_token.is_none() && access_token_file.is_none());
        let login = logins.and_then(|logins| logins.token(endpoints, ca.as_deref()));
        // A certificate and its key belong together.
        let (cert, key) =
            if cert.is_some() || key.is_some() { (cert, key) } else { (named(CERT), named(KEY)) };
        let access_token = access_token.map(Secret::new);
        Self { ca, cert, key, access_token_file, access_token, login }
    }

    /// The same without the access token of `kunci login`.
    pub(crate) fn without_login(&self) -> Self {
        Self { login: None, ..self.clone() }
    }

    /// The same with the access token in this file, whichever was named.
    pub(crate) fn with_access_token_file(self, file: &Path) -> Self {
        Self { access_token_file: Some(file.to_owned()), ..self }
    }

    fn token_file(&self) -> Option<&Path> {
        self.access_token_file.as_deref().or(self.login.as_deref())
    }

    /// The file with the certificate authority of the nodes.
    pub(crate) fn ca(&self) -> Option<&Path> {
        self.ca.as_deref()
    }

    /// Begins a client that uses these files.
    pub(crate) fn builder(&self) -> Result<ClientBuilder, Failure> {
        // A further thread would take signals that are meant for the wrappers.
        let mut builder = Client::builder().on_callers_runtime();
        if let Some(ca) = &self.ca {
            builder = builder.ca(ca);
        }
        if let Some(file) = self.token_file() {
            builder = builder.access_token_file(file);
        } else if let Some(token) = &self.access_token {
            builder = builder.access_token(token.reveal());
        }
        match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => Ok(builder.certificate(cert, key)),
            (None, None) => Ok(builder),
            (Some(_), None) => Err(Failure::usage("--cert goes with --key: name the file of its key too")),
            (None, Some(_)) => Err(Failure::usage("--key goes with --cert: name the certificate too")),
        }
    }

    /// Whether an address without `http://` or `https://` is reached over TLS.
    pub(crate) fn asks_for_tls(&self) -> bool {
        self.ca.is_some()
    }

    /// Whether an access token was named, in whatever way.
    pub(crate) fn has_access_token(&self) -> bool {
        self.access_token.is_some() || self.token_file().is_some()
    }

    /// The file with the access token, as the variable that names it.
    pub(crate) fn token_variable(&self) -> Option<(&'static str, String)> {
        Some((TOKEN_FILE, from_anywhere(self.token_file()?)?))
    }

    /// The flags that name the same files.
    pub(crate) fn flags(&self) -> impl Iterator<Item = (&'static str, String)> {
        let files = [&self.ca, &self.cert, &self.key, &self.access_token_file];
        let flags = ["--ca", "--cert", "--key", "--access-token-file"].into_iter().zip(files);
        flags.filter_map(|(flag, file)| Some((flag, file.as_ref()?.display().to_string())))
    }

    /// The variables by which another `kunci` finds the same certificates.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (&'static str, String)> {
        let files = VARIABLES.into_iter().zip([&self.ca, &self.cert, &self.key]);
        files.filter_map(|(name, file)| Some((name, from_anywhere(file.as_ref()?)?)))
    }
}

/// The path of a file for a command that may change its directory.
fn from_anywhere(file: &Path) -> Option<String> {
    std::path::absolute(file).ok()?.into_os_string().into_string().ok()
}
