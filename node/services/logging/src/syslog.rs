//! Forwards log lines to a syslog server (RFC 5424), over UDP, TCP or TLS (RFC 5425).

use std::{str::FromStr, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use posthouse_api_types::LogLine;
use posthouse_cluster::supervisor::{fail_run, finish_run};
use posthouse_net::egress;
use posthouse_net::tls;
use rustls_pki_types::ServerName;
use tokio::{
    io::{AsyncWrite, AsyncWriteExt},
    net::UdpSocket,
    sync::broadcast::Receiver,
    time::{Instant, sleep, timeout, timeout_at},
};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;
use url::Url;

use super::buffer::LOG_BUFFER;

/// The interval at which the settings are checked for changes, and a failed connection is retried.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The time limit for connecting, and for sending one line.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(20);
/// The facility "mail system" (RFC 5424 §6.2.1), shifted to its position in the priority value.
const MAIL_FACILITY: u8 = 2 * 8;

/// Formats a log line as a syslog message (RFC 5424).
fn format_syslog(line: &LogLine, host: &str) -> String {
    let severity = match line.level.as_str() {
        "error" => 3,
        "warn" => 4,
        "info" => 6,
        _ => 7,
    };
    let at = posthouse_api_types::format_utc(line.at);
    format!(
        "<{}>1 {at} {host} posthouse - {} - {}",
        MAIL_FACILITY + severity,
        line.category,
        line.text
    )
}

/// The values of the settings `log.syslog` and `tls.trusted_cas`.
#[derive(Default, PartialEq, Eq)]
pub struct SyslogConfig {
    pub server: String,
    pub trusted_cas: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transport {
    Udp,
    Tcp,
    Tls,
}

/// The address of a syslog server.
#[derive(Debug, PartialEq, Eq)]
pub struct SyslogServer {
    transport: Transport,
    host: String,
    port: u16,
}

impl FromStr for SyslogServer {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (scheme, rest) = text.trim().split_once("://").unwrap_or(("udp", text.trim()));
            let (transport, default_port) = match scheme {
                "udp" => (Transport::Udp, 514),
                "tcp" => (Transport::Tcp, 514),
                "tls" => (Transport::Tls, 6514),
                _ => return None,
            };
            let url = Url::parse(&format!("{scheme}://{rest}")).ok()?;
            let host = url.host_str()?.trim_matches(['[', ']']).to_owned();
            let is_plain = !host.is_empty() && !rest.contains(['@', '/', '?', '#']);
            is_plain.then(|| Self { transport, host, port: url.port().unwrap_or(default_port) })
        };
        parse().ok_or_else(|| "enter tls://host:port, tcp://host:port or host:port".to_owned())
    }
}

enum SyslogConnection {
    Datagrams(UdpSocket),
    Stream(Box<dyn AsyncWrite + Send + Unpin>),
}

impl SyslogConnection {
    async fn connect(config: &SyslogConfig) -> Result<Self> {
        let server: SyslogServer = config.server.parse().map_err(anyhow::Error::msg)?;
        let address = (server.host.as_str(), server.port);
        Ok(match server.transport {
            Transport::Udp => {
                egress::check()?;
                let target = tokio::net::lookup_host(address).await?.next();
                let target = target.context("the host has no address")?;
                let own = if target.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
                let socket = UdpSocket::bind(own).await?;
                socket.connect(target).await?;
                Self::Datagrams(socket)
            }
            Transport::Tcp => Self::Stream(Box::new(egress::connect(address).await?)),
            Transport::Tls => {
                let client = tls::system_roots_and(&config.trusted_cas).and_then(tls::trusting);
                let connector = TlsConnector::from(client.map_err(anyhow::Error::msg)?);
                let name = ServerName::try_from(server.host.clone())?;
                let stream = egress::connect(address).await?;
                let stream = connector.connect(name, stream).await;
                Self::Stream(Box::new(stream.map_err(tls::explain_mismatch)?))
            }
        })
    }

    async fn send(&mut self, line: &str) -> std::io::Result<()> {
        match self {
            Self::Datagrams(socket) => socket.send(line.as_bytes()).await.map(drop),
            // Streams use octet-counting framing (RFC 6587 §3.4.1).
            Self::Stream(stream) => {
                stream.write_all(format!("{} {line}", line.len()).as_bytes()).await?;
                stream.flush().await
            }
        }
    }
}

/// Forwards log lines to the configured syslog server until `stop` is cancelled. While the server
/// is unreachable, the job fails, and the newest lines wait.
pub async fn forward_to_syslog(
    host: String,
    config: impl Fn() -> SyslogConfig + Send + Sync,
    stop: CancellationToken,
) {
    let mut lines = LOG_BUFFER.new_lines.subscribe();
    let forwarding = async {
        loop {
            let is_off = config().server.trim().is_empty();
            if !is_off {
                let Err(error) = forward_until_changed(&host, &config, &mut lines).await else {
                    continue;
                };
                fail_run(error.context("cannot send to the syslog server"));
            }
            finish_run();
            sleep(POLL_INTERVAL).await;
            if is_off {
                lines = lines.resubscribe();
            }
        }
    };
    tokio::select! {
        () = forwarding => {}
        () = stop.cancelled() => {}
    }
}

async fn forward_until_changed(
    host: &str,
    config: &(impl Fn() -> SyslogConfig + Sync),
    lines: &mut Receiver<Arc<LogLine>>,
) -> Result<()> {
    let current = config();
    let mut connection = timeout(NETWORK_TIMEOUT, SyslogConnection::connect(&current)).await??;
    while config() == current {
        let until = Instant::now() + POLL_INTERVAL;
        while Instant::now() < until {
            if let Ok(Ok(line)) = timeout_at(until, lines.recv()).await {
                timeout(NETWORK_TIMEOUT, connection.send(&format_syslog(&line, host))).await??;
            }
        }
        finish_run();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rustls_pki_types::PrivatePkcs8KeyDer;
    use tokio::{io::AsyncReadExt, net::TcpListener};
    use tokio_rustls::TlsAcceptor;

    use super::{super::buffer::tests::line, *};

    #[test]
    fn addresses_have_a_transport_and_a_default_port() {
        for (text, transport, host, port) in [
            ("logs.test", Transport::Udp, "logs.test", 514),
            ("udp://[::1]:5", Transport::Udp, "::1", 5),
            ("tcp://192.0.2.1", Transport::Tcp, "192.0.2.1", 514),
            (" tls://logs.test", Transport::Tls, "logs.test", 6514),
        ] {
            assert_eq!(text.parse(), Ok(SyslogServer { transport, host: host.into(), port }));
        }
        for text in ["two words", "https://logs.test", "tls://", "logs.test:x", "a@logs.test"] {
            assert!(text.parse::<SyslogServer>().is_err(), "{text}");
        }
    }

    #[tokio::test]
    async fn tls_server_receives_lines_only_if_it_is_trusted() {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
        let provider = Arc::new(posthouse_net::tls::provider());
        let builder = rustls::ServerConfig::builder_with_provider(provider);
        let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let identity = builder.with_single_cert(vec![made.cert.der().clone()], key.into());
        let acceptor = TlsAcceptor::from(Arc::new(identity.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = format!("tls://{}", listener.local_addr().unwrap());
        for (trusted_cas, is_trusted) in [(String::new(), false), (made.cert.pem(), true)] {
            let config = SyslogConfig { server: server.clone(), trusted_cas };
            let accept = async { acceptor.accept(listener.accept().await?.0).await };
            let (client, accepted) = tokio::join!(SyslogConnection::connect(&config), accept);
            assert_eq!((client.is_ok(), accepted.is_ok()), (is_trusted, is_trusted));
            if let (Ok(mut client), Ok(mut accepted)) = (client, accepted) {
                client.send("line").await.unwrap();
                let mut received = [0; 6];
                accepted.read_exact(&mut received).await.unwrap();
                assert_eq!(&received, b"4 line");
            }
        }
    }

    #[tokio::test]
    async fn syslog_server_receives_rfc_5424_messages() {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = server.local_addr().unwrap().to_string();
        let config = SyslogConfig { server: address, ..SyslogConfig::default() };
        let mut connection = SyslogConnection::connect(&config).await.unwrap();
        connection
            .send(&format_syslog(&line("mail", "message refused"), "mail.example.test"))
            .await
            .unwrap();
        let mut buffer = [0; 512];
        let count = server.recv(&mut buffer).await.unwrap();
        let text = String::from_utf8_lossy(&buffer[..count]).into_owned();
        assert_eq!(
            text,
            "<20>1 2026-12-23T04:26:40Z mail.example.test posthouse - mail - message refused"
        );
    }
}
