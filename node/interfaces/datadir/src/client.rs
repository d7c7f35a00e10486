//! The client that the command line uses to call the admin API of a node.

use std::{collections::BTreeMap, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, anyhow, bail};
use http_body_util::Full;
use hyper::{
    Method, Request, Response, StatusCode,
    body::{Bytes, Incoming},
    header,
};
use parking_lot::Mutex;
use posthouse_api_types::{API_PREFIX, CHANGED_HEADER, CSRF_HEADER, LocalToken, REPEATABLE_HEADER};
use posthouse_net::{
    egress,
    http::{self, HttpError},
};
use rustls::ClientConfig;
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde_json::Value;
use tokio_rustls::TlsConnector;

use crate::{
    DataDirectory, Port, files::read_untrusted, remote::RemoteNode, tls, versions::Versions,
};

const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// A client for the admin API of one node.
pub struct AdminClient {
    node: Node,
    token: String,
    versions: Mutex<Versions>,
    /// Whether the writes so far have changed anything, or `None` if there were none.
    changed: Mutex<Option<bool>>,
}

enum Node {
    Local(LocalNode),
    Remote(RemoteNode),
}

/// The node that runs on a data directory of this machine.
struct LocalNode {
    address: SocketAddr,
    tls: Arc<ClientConfig>,
}

impl AdminClient {
    /// Creates a client for the node that uses this data directory.
    pub fn new(data: &Path) -> Result<Self> {
        let layout = DataDirectory::existing(data)?;
        let addresses = addresses(&layout)?;
        // The HTTPS port serves the same API if the admin port is unavailable.
        let address = *[Port::Admin, Port::Https]
            .iter()
            .find_map(|port| addresses.get(port))
            .context("the node has no admin port: enable it in node.toml")?;
        let token = LocalToken::read(&layout.data).with_context(|| {
            format!(
                "no node is running in {}, or it belongs to another user",
                layout.data.display()
            )
        })?;
        let node = LocalNode { address, tls: tls_client(&layout.tls())? };
        Ok(Self::with_node(Node::Local(node), token))
    }

    /// Creates a client that authenticates with an API token.
    pub fn remote(node: RemoteNode, token: String) -> Self {
        Self::with_node(Node::Remote(node), token)
    }

    fn with_node(node: Node, token: String) -> Self {
        Self { node, token, versions: Mutex::default(), changed: Mutex::default() }
    }

    /// Returns whether the writes since the previous call have changed anything, or `None` if there
    /// were none.
    pub fn take_changed(&self) -> Option<bool> {
        self.changed.lock().take()
    }

    /// Counts a write, such as one whose result was taken too early.
    pub fn note_changed(&self, changed: Option<bool>) {
        let mut known = self.changed.lock();
        *known = (*known).max(changed);
    }

    /// Calls the API with JSON. `path` is relative to `/api/v1/`.
    pub async fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Value> {
        let body = body.map(serde_json::to_vec).transpose()?.unwrap_or_default();
        let bytes = self.send(method, path, "application/json", body).await?;
        if bytes.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&bytes).context("the node's response is not valid JSON")
    }

    /// Makes the next save of `path` name the version of the list from which the object was read.
    pub fn use_list_version(&self, path: &str) {
        self.versions.lock().inherit(&format!("{API_PREFIX}/{path}"));
    }

    /// Sends `body` with the given content type to an API path and returns the response body.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        content_type: &str,
        body: Vec<u8>,
    ) -> Result<Bytes> {
        self.request(method, &format!("{API_PREFIX}/{path}"), content_type, body).await
    }

    /// Downloads an API path and passes each chunk to `on_chunk` as it arrives.
    pub async fn download(
        &self,
        path: &str,
        mut on_chunk: impl FnMut(&[u8]) -> std::io::Result<()>,
    ) -> Result<()> {
        let uri = format!("{API_PREFIX}/{path}");
        let response =
            self.start_request(Method::GET, &uri, "application/octet-stream", Vec::new()).await?;
        if !response.status().is_success() {
            return read_body(response).await.map(drop);
        }
        let mut body = response.into_body();
        while let Some(chunk) = http::next_chunk(&mut body).await.map_err(body_error)? {
            on_chunk(&chunk)?;
        }
        Ok(())
    }

    async fn request(
        &self,
        method: Method,
        uri: &str,
        content_type: &str,
        body: Vec<u8>,
    ) -> Result<Bytes> {
        let response = self.start_request(method.clone(), uri, content_type, body).await?;
        if response.status().is_success() {
            self.versions.lock().record(&method, uri, response.headers().get(header::ETAG));
            self.note_changed(response.headers().get(CHANGED_HEADER).map(|text| text != "false"));
        }
        read_body(response).await
    }

    /// Sends a request and returns the response with its body unread.
    async fn start_request(
        &self,
        method: Method,
        uri: &str,
        content_type: &str,
        body: Vec<u8>,
    ) -> Result<Response<Incoming>> {
        let host = match &self.node {
            Node::Local(node) => node.address.to_string(),
            Node::Remote(node) => node.authority.to_string(),
        };
        let version = self.versions.lock().named_by(&method, uri);
        let mut request = Request::builder()
            .method(method)
            .uri(uri)
            .header("host", host)
            .header("authorization", format!("Bearer {}", self.token))
            .header(CSRF_HEADER, "1")
            .header(REPEATABLE_HEADER, "1")
            .header("content-type", content_type)
            .body(Full::new(Bytes::from(body)))?;
        request.headers_mut().extend(version.map(|version| (header::IF_MATCH, version)));
        match &self.node {
            Node::Local(node) => node.send(request).await,
            Node::Remote(node) => node.send(request).await,
        }
    }
}

impl LocalNode {
    /// Connects directly, because the node also calls itself, and its HTTP proxy could not.
    async fn send(&self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>> {
        let address = self.address;
        let stream = egress::connect(address).await.with_context(|| {
            format!("no node is responding at {address}: start it with `posthouse run`")
        })?;
        let stream = TlsConnector::from(self.tls.clone()).connect(address.ip().into(), stream);
        let mut sender = http::handshake(stream.await?).await?;
        Ok(sender.send_request(request).await?)
    }
}

fn body_error(error: HttpError) -> anyhow::Error {
    anyhow!("the response was interrupted: {error}")
}

/// Returns the whole response body, or the error that it describes.
async fn read_body(response: Response<Incoming>) -> Result<Bytes> {
    let response = http::read_body(response, MAX_RESPONSE_BYTES, None).await.map_err(body_error)?;
    let (status, bytes) = (response.status(), response.into_body());
    if status.is_success() { Ok(bytes) } else { Err(parse_problem(status, &bytes)) }
}

/// Checks that the node reports readiness within `timeout`: it is serving and can use a mail
/// store.
///
/// A full disk is ignored: the update trial uses this check, and rolling back a release would not
/// free any space.
pub async fn check_ready(layout: &DataDirectory, timeout: Duration) -> Result<()> {
    let client = AdminClient::new(&layout.data)?;
    let answer = client.request(Method::GET, "/readyz?exclude=disk", "text/plain", Vec::new());
    let answer = tokio::time::timeout(timeout, answer).await;
    answer.map_err(|_| anyhow!("it accepts connections but does not respond"))?.map(drop)
}

/// Returns the listening addresses of the running node.
pub fn addresses(layout: &DataDirectory) -> Result<BTreeMap<Port, SocketAddr>> {
    let path = layout.addresses();
    if let Some(reason) = read_untrusted(&layout.waiting()).filter(|_| !path.exists()) {
        let reason = String::from_utf8_lossy(&reason).replace(char::is_control, " ");
        bail!("the node serves no clients, because it is {reason}");
    }
    let text = posthouse_text::read_file(&path).with_context(|| {
        format!("no node is running in {}: start it with `posthouse run`", layout.data.display())
    })?;
    serde_json::from_str(&text).with_context(|| format!("{} is damaged", path.display()))
}

/// An error response from the node.
#[derive(Debug)]
pub struct ApiError {
    text: String,
    /// The invalid or missing field, or empty if the error concerns no field.
    pub field: String,
    /// The HTTP status code.
    pub status: u16,
    /// The machine-readable error code, or empty if the response has none.
    pub code: String,
    /// The suggested remedy, or empty. It is also the end of the error's text.
    pub remedy: String,
}

impl std::error::Error for ApiError {}

impl std::fmt::Display for ApiError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// Converts a problem document (RFC 9457) into an error.
fn parse_problem(status: StatusCode, bytes: &[u8]) -> anyhow::Error {
    let value: Value = serde_json::from_slice(bytes).unwrap_or(Value::Null);
    let text = |name: &str| value.get(name).and_then(Value::as_str).unwrap_or("").to_owned();
    let description = match (text("message"), text("remedy")) {
        (message, _) if message.is_empty() => {
            // Endpoints outside the API, such as `/readyz`, respond with a few lines of plain text.
            let lines: Vec<_> = std::str::from_utf8(bytes).unwrap_or("").lines().collect();
            match lines.is_empty() {
                true => format!("the node responded with {status}"),
                false => lines.join("; "),
            }
        }
        (message, remedy) if remedy.is_empty() => message,
        (message, remedy) => format!("{message}\n{remedy}"),
    };
    ApiError {
        text: description,
        field: text("field"),
        status: status.as_u16(),
        code: text("code"),
        remedy: text("remedy"),
    }
    .into()
}

/// Returns a TLS configuration that trusts only the certificates in the node's TLS directory.
pub fn tls_client(folder: &Path) -> Result<Arc<ClientConfig>> {
    let mut trusted = Vec::new();
    for name in [tls::NODE_CERT.0, tls::CUSTOM.0, tls::SHARED.0] {
        if let Ok(pem) = posthouse_text::read_file(&folder.join(name)) {
            trusted.extend(CertificateDer::pem_slice_iter(pem.as_bytes()).take(1).flatten());
        }
    }
    if trusted.is_empty() {
        bail!("there is no certificate in {}", folder.display());
    }
    Ok(posthouse_net::tls::with_verifier(move |server| {
        if trusted.iter().any(|trusted| trusted.as_ref() == server.end_entity.as_ref()) {
            return Ok(());
        }
        Err(rustls::Error::General(
            "the certificate does not match the one in the node's data directory".to_owned(),
        ))
    })?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn node_that_accepts_but_never_responds_is_not_ready() {
        let folder = tempfile::tempdir().unwrap();
        let layout = DataDirectory::create(folder.path()).unwrap();
        let certificate = rcgen::generate_simple_self_signed(["mail.example.test".to_owned()]);
        std::fs::write(layout.tls().join(tls::NODE_CERT.0), certificate.unwrap().cert.pem())
            .unwrap();
        LocalToken::create(&layout.data).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = BTreeMap::from([(Port::Admin, listener.local_addr().unwrap())]);
        std::fs::write(layout.addresses(), serde_json::to_vec(&address).unwrap()).unwrap();
        let accepted =
            tokio::spawn(async move { listener.accept().await.map(|(stream, _)| stream) });
        let error = check_ready(&layout, Duration::from_millis(300)).await.unwrap_err();
        assert!(error.to_string().contains("does not respond"), "{error:#}");
        assert!(accepted.await.unwrap().is_ok(), "it was never asked");
    }
}
