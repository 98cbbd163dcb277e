//! Records in a config map of Kubernetes that a cluster was formed, so that a repeated job forms no second one after all volumes
//! were lost.

use crate::exit::{Exit, Failure};
use bytes::Bytes;
use http::Request;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http_body_util::Full;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use kunci_tls::PemFile;
use rustls::ClientConfig;
use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// Where a pod finds its namespace, its token and the authority of the API server.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

pub(super) struct FormedRecord {
    config_map: String,
    /// What the record held when this pod started.
    cluster_id: Option<String>,
}

impl FormedRecord {
    pub(super) fn from_environment() -> Option<Self> {
        let config_map = variable("KUNCI_FORMED_CONFIG_MAP")?;
        Some(Self { config_map, cluster_id: variable("KUNCI_FORMED_CLUSTER") })
    }

    /// Refuses if a cluster was formed before.
    pub(super) fn check_is_empty(&self) -> Result<(), Failure> {
        let Some(cluster_id) = &self.cluster_id else { return Ok(()) };
        let text = format!(
            "all nodes are empty, but the ConfigMap {} records that cluster {cluster_id} was formed here, and a new cluster \
             would know none of its holders; see \"Restore\" in docs/kubernetes.md",
            self.config_map
        );
        Err(Failure::new(Exit::Refused, text))
    }

    /// Calls the API server only if the record doesn't have this id yet.
    pub(super) async fn write(&self, cluster_id: &str) -> Result<(), Failure> {
        if self.cluster_id.as_deref() == Some(cluster_id) {
            return Ok(());
        }
        let patched = timeout(ANSWER_WITHIN, self.patch(cluster_id)).await;
        patched.unwrap_or_else(|_| Err(format!("no answer within {ANSWER_WITHIN:?}").into())).map_err(|error| {
            let text = format!(
                "the cluster runs, but recording it in the ConfigMap {} failed: {error}; let this pod reach Kubernetes' API \
                 server and patch that ConfigMap, or set its key clusterId to {cluster_id} yourself",
                self.config_map
            );
            Failure::new(Exit::Refused, text)
        })
    }

    async fn patch(&self, cluster_id: &str) -> Result<(), Box<dyn Error + Send + Sync>> {
        let read = |name: &str| {
            let text = std::fs::read_to_string(Path::new(SERVICE_ACCOUNT).join(name));
            text.map_err(|error| format!("read {SERVICE_ACCOUNT}/{name}: {error}"))
        };
        let body = serde_json::json!({ "data": { "clusterId": cluster_id } }).to_string();
        let path = format!(
            "/api/v1/namespaces/{}/configmaps/{}?fieldManager=kunci",
            read("namespace")?.trim(),
            self.config_map
        );
        let request = Request::patch(path)
            .header(HOST, "kubernetes.default.svc")
            .header(AUTHORIZATION, format!("Bearer {}", read("token")?.trim()))
            .header(CONTENT_TYPE, "application/merge-patch+json")
            .body(body.into())?;
        let status = connect().await?.send_request(request).await?.status();
        if status.is_success() { Ok(()) } else { Err(format!("the answer is {status}").into()) }
    }
}

async fn connect() -> Result<SendRequest<Full<Bytes>>, Box<dyn Error + Send + Sync>> {
    let required = |name: &str| variable(name).ok_or_else(|| format!("{name} isn't set"));
    let (host, port) = (required("KUBERNETES_SERVICE_HOST")?, required("KUBERNETES_SERVICE_PORT")?);
    let file = Path::new(SERVICE_ACCOUNT).join("ca.crt");
    let config = ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(PemFile { what: "authority", file: &file }.authorities()?)
        .with_no_client_auth();
    let socket = TcpStream::connect((host.as_str(), port.parse::<u16>()?)).await?;
    let stream = TlsConnector::from(Arc::new(config)).connect(host.try_into()?, socket).await?;
    let (sender, connection) = handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
