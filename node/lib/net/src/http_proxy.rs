//! Tunnels outgoing HTTP connections through a proxy with CONNECT (RFC 9110 §9.3.6).
//!
//! The proxy is asked for an IP address, never for a name. It could otherwise resolve the name to
//! an address that the caller has not approved, such as one in the internal network.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use hyper::{Request, StatusCode, client::conn::http1, header};
use hyper_util::rt::TokioIo;
use ipnet::IpNet;
use parking_lot::RwLock;
use zeroize::Zeroizing;

use crate::{Stream, egress, fetch::FetchError};

type ProxySource = Arc<dyn Fn() -> Option<HttpProxy> + Send + Sync>;

/// The proxy is a property of the process, like the variable `https_proxy` in other programs, so
/// that no HTTP client can omit it.
static SOURCE: RwLock<Option<ProxySource>> = RwLock::new(None);

/// An HTTP proxy. This type holds a secret, so it must not implement `Debug`.
pub struct HttpProxy {
    /// The host name or IP address, without brackets.
    pub host: String,
    pub port: u16,
    /// The user name for Basic authentication (RFC 7617). Empty disables authentication.
    pub user: String,
    pub password: Zeroizing<String>,
    /// The networks that are reached directly.
    pub bypass: Vec<IpNet>,
}

/// Keeps the function of [`HttpProxy::install`] in effect until it is dropped.
#[must_use]
pub struct InstalledProxy(());

impl Drop for InstalledProxy {
    fn drop(&mut self) {
        *SOURCE.write() = None;
    }
}

impl HttpProxy {
    /// Sets the function that returns the proxy of this process. It is called for each connection,
    /// so a new configuration takes effect immediately.
    pub fn install(source: impl Fn() -> Option<Self> + Send + Sync + 'static) -> InstalledProxy {
        *SOURCE.write() = Some(Arc::new(source));
        InstalledProxy(())
    }

    /// Returns the proxy for a server with these addresses, or `None` if it is reached directly.
    pub fn for_server(addresses: &[SocketAddr]) -> Option<Self> {
        Self::current().filter(|proxy| !addresses.iter().all(|one| proxy.is_bypassed(one.ip())))
    }

    /// Returns the proxy of this process.
    pub fn current() -> Option<Self> {
        let source = SOURCE.read().clone()?;
        source()
    }

    fn is_bypassed(&self, address: IpAddr) -> bool {
        self.bypass.iter().any(|network| network.contains(&address.to_canonical()))
    }

    /// Opens a tunnel to the first address that the proxy can reach. The caller sets the timeout.
    pub async fn connect(&self, addresses: &[SocketAddr]) -> io::Result<Box<dyn Stream>> {
        let mut reason = "was given no address".to_owned();
        for address in addresses {
            reason = match self.request_tunnel(*address).await {
                Ok(Ok(tunnel)) => return Ok(tunnel),
                // Further attempts with a wrong password could lock the proxy account.
                Ok(Err(StatusCode::PROXY_AUTHENTICATION_REQUIRED)) => {
                    return Err(self.error("requires a valid user name and password"));
                }
                Ok(Err(status)) => format!("responded to CONNECT {address} with {status}"),
                Err(error) => return Err(self.error(&format!("failed: {error}"))),
            };
        }
        Err(self.error(&reason))
    }

    fn error(&self, reason: &str) -> io::Error {
        io::Error::other(format!("the HTTP proxy {} on port {} {reason}", self.host, self.port))
    }

    /// Returns the tunnel, or the status with which the proxy refused it.
    async fn request_tunnel(
        &self,
        address: SocketAddr,
    ) -> Result<Result<Box<dyn Stream>, StatusCode>, FetchError> {
        let target = address.to_string();
        let mut request = Request::connect(&target).header(header::HOST, &target);
        if !self.user.is_empty() {
            let credentials = Zeroizing::new(format!("{}:{}", self.user, *self.password));
            let value = format!("Basic {}", STANDARD.encode(credentials.as_bytes()));
            request = request.header(header::PROXY_AUTHORIZATION, value);
        }
        let stream = egress::connect((self.host.as_str(), self.port)).await?;
        stream.set_nodelay(true)?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection.with_upgrades());
        let response = sender.send_request(request.body(String::new())?).await?;
        if !response.status().is_success() {
            return Ok(Err(response.status()));
        }
        Ok(Ok(Box::new(TokioIo::new(hyper::upgrade::on(response).await?))))
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
        net::TcpListener,
        task::JoinHandle,
    };

    use super::*;

    const ADDRESSES: [&str; 2] = ["[::1]:443", "127.0.0.1:443"];

    /// Starts a mock proxy that sends one response per connection and connects to nothing. The task
    /// returns the request heads.
    async fn mock_proxy(responses: &'static [&str]) -> (HttpProxy, JoinHandle<Vec<String>>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = HttpProxy {
            host: "127.0.0.1".to_owned(),
            port: listener.local_addr().unwrap().port(),
            user: "anna".to_owned(),
            password: "secret".to_owned().into(),
            bypass: vec!["10.0.0.0/8".parse().unwrap()],
        };
        let serve = async move {
            let mut heads = Vec::new();
            for response in responses {
                let mut client = BufReader::new(listener.accept().await.unwrap().0);
                let mut head = String::new();
                while client.read_line(&mut head).await.unwrap() > 2 {}
                client.write_all(response.as_bytes()).await.unwrap();
                heads.push(head);
            }
            heads
        };
        (proxy, tokio::spawn(serve))
    }

    #[tokio::test]
    async fn proxy_is_asked_for_each_approved_address_in_turn() {
        let refusal = "HTTP/1.1 503 Unavailable\r\nContent-Length: 0\r\n\r\n";
        let responses = vec![refusal, "HTTP/1.1 200 OK\r\n\r\ntunnelled"];
        let (proxy, heads) = mock_proxy(responses.leak()).await;
        let mut tunnel = proxy.connect(&ADDRESSES.map(|one| one.parse().unwrap())).await.unwrap();
        let mut received = String::new();
        tunnel.read_to_string(&mut received).await.unwrap();
        assert_eq!(received, "tunnelled");
        for (head, address) in heads.await.unwrap().iter().zip(ADDRESSES) {
            assert!(head.starts_with(&format!("CONNECT {address} HTTP/1.1\r\n")), "{head}");
            assert!(head.contains("proxy-authorization: Basic YW5uYTpzZWNyZXQ=\r\n"), "{head}");
        }
    }

    #[tokio::test]
    async fn rejected_password_is_neither_tried_again_nor_quoted() {
        let (proxy, _) = mock_proxy(&["HTTP/1.1 407 No\r\nContent-Length: 0\r\n\r\n"]).await;
        let result = proxy.connect(&ADDRESSES.map(|one| one.parse().unwrap())).await;
        let error = result.err().unwrap().to_string();
        assert!(error.ends_with("requires a valid user name and password"), "{error}");
        assert!(!error.contains("secret"));
    }

    #[tokio::test]
    async fn bypass_list_also_matches_ipv4_mapped_addresses() {
        let (proxy, _) = mock_proxy(&[]).await;
        let is_bypassed = |address: &str| proxy.is_bypassed(address.parse().unwrap());
        assert_eq!(
            ["10.1.2.3", "::ffff:10.1.2.3", "11.0.0.1"].map(is_bypassed),
            [true, true, false]
        );
    }
}
