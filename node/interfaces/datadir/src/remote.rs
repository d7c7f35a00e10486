//! A node on another machine, which the command line reaches over HTTPS.

use std::{fs, io, path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, anyhow};
use http_body_util::Full;
use hyper::{
    Request, Response, Uri,
    body::{Bytes, Incoming},
    http::uri::Authority,
};
use posthouse_net::http::{HttpEndpoint, HttpError};
use rustls::{CertificateError, ClientConfig};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// The address of a node, and the CAs that are trusted for its certificate.
pub struct RemoteNode {
    pub(crate) authority: Authority,
    tls: Arc<ClientConfig>,
}

impl RemoteNode {
    /// Trusts the CAs in `ca_file`, or else those of the system.
    pub fn new(url: &str, ca_file: Option<&Path>) -> Result<Self> {
        // The error does not repeat the URL, which may contain a password.
        let authority = parse_url(url).context(
            "--server must be https:// and a host name with an optional port, such as \
             https://mail.example.com:4040",
        )?;
        let ca = ca_file.map(read_ca).transpose()?.unwrap_or_default();
        let tls = posthouse_net::tls::verifying(&ca).map_err(anyhow::Error::msg)?;
        Ok(Self { authority, tls })
    }

    pub(crate) async fn send(&self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>> {
        let authority = &self.authority;
        let host = authority.host().trim_matches(['[', ']']);
        let found = tokio::net::lookup_host((host, authority.port_u16().unwrap_or(443))).await;
        let found = found.with_context(|| format!("cannot resolve {host}: check --server"))?;
        let endpoint = HttpEndpoint {
            addresses: &found.collect::<Vec<_>>(),
            connect_timeout: Some(CONNECT_TIMEOUT),
            server_name: host,
            tls: Some(self.tls.clone()),
        };
        endpoint.send(request).await.map_err(|error| {
            let remedy = match &error {
                HttpError::Tls(error) => tls_remedy(error),
                _ => {
                    "Check the host name and the port, and that no firewall blocks the connection."
                }
            };
            anyhow!("the request to {authority} failed: {error}\n{remedy}")
        })
    }
}

fn parse_url(text: &str) -> Option<Authority> {
    let url: Uri = text.parse().ok()?;
    let authority = url.authority()?;
    let is_origin = url.scheme_str() == Some("https")
        && url.path() == "/"
        && url.query().is_none()
        && (authority.port().is_some() || authority.host() == authority.as_str())
        && !authority.as_str().contains('@');
    is_origin.then(|| authority.clone())
}

/// An empty text would select the system's CAs, so a file without a certificate is an error.
fn read_ca(path: &Path) -> Result<String> {
    let bytes = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let pem = posthouse_text::decode(&bytes, None, "")
        .into_text()
        .ok()
        .filter(|text| text.contains("BEGIN CERTIFICATE"));
    pem.with_context(|| format!("{} contains no certificate in PEM format", path.display()))
}

fn tls_remedy(error: &io::Error) -> &'static str {
    let Some(rustls::Error::InvalidCertificate(problem)) =
        error.get_ref().and_then(|inner| inner.downcast_ref())
    else {
        return "Check that the port is the node's HTTPS port or its admin port.";
    };
    match problem {
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "Use a host name that the certificate contains."
        }
        CertificateError::Expired
        | CertificateError::ExpiredContext { .. }
        | CertificateError::NotValidYet
        | CertificateError::NotValidYetContext { .. } => {
            "Check the clock of this computer, or renew the certificate under System › TLS \
             certificate."
        }
        _ => {
            "Pass the certificate of its CA with --ca-file. The built-in CA can be downloaded \
             under System › TLS certificate."
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_https_origin_is_a_server() {
        for (url, expected) in [
            ("https://mail.example.test", Some("mail.example.test")),
            ("https://mail.example.test:4040/", Some("mail.example.test:4040")),
            ("https://[2001:db8::1]", Some("[2001:db8::1]")),
            ("http://mail.example.test", None),
            ("mail.example.test:4040", None),
            ("https://mail.example.test:99999", None),
            ("https://mail.example.test/admin", None),
            ("https://admin:secret@mail.example.test:4040", None),
        ] {
            assert_eq!(parse_url(url).as_ref().map(Authority::as_str), expected, "{url}");
        }
    }
}
