//! The SMTP client: one connection to a next hop.

use std::{
    fmt::Write,
    future::{Future, poll_fn},
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::RelayTls;
use rustls_pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

use super::relay::{RelayTo, Talk};
use crate::{
    codec::{Response, ResponseReader},
    serve::stream::{Stream, describe},
};

// The timeouts follow RFC 5321 §4.5.3.2, but are shorter for connecting.
const CONNECT: Duration = Duration::from_secs(30);
const HANDSHAKE: Duration = Duration::from_secs(30);
const ANSWER: Duration = Duration::from_secs(300);
const BLOCK: Duration = Duration::from_secs(180);
/// The timeout for the reply to the end of data.
pub(super) const VERDICT: Duration = Duration::from_secs(600);
/// The timeout for reading a final reply from a next hop that has stopped accepting data.
const LAST_WORDS: Duration = Duration::from_secs(10);
/// The number of bytes per write. Each block has its own timeout.
const BLOCK_SIZE: usize = 64 * 1024;

/// The extensions that the next hop advertises in its EHLO response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Extensions {
    pub(super) pipelining: bool,
    pub(super) eight_bit: bool,
    pub(super) utf8: bool,
    pub(super) dsn: bool,
    pub(super) start_tls: bool,
    plain: bool,
    /// The maximum message size, or `None` if it is unknown or unlimited.
    pub(super) size: Option<u64>,
}

impl Extensions {
    fn parse(response: &Response) -> Self {
        let mut found = Self::default();
        for line in response.lines.iter().skip(1) {
            let mut words = line.split(' ');
            match words.next().unwrap_or_default().to_ascii_uppercase().as_str() {
                "PIPELINING" => found.pipelining = true,
                "8BITMIME" => found.eight_bit = true,
                "SMTPUTF8" => found.utf8 = true,
                "DSN" => found.dsn = true,
                "STARTTLS" => found.start_tls = true,
                "AUTH" => found.plain |= words.any(|word| word.eq_ignore_ascii_case("PLAIN")),
                "SIZE" => {
                    found.size = words.next().and_then(|w| w.parse().ok()).filter(|size| *size > 0);
                }
                _ => {}
            }
        }
        found
    }
}

/// An error in a session with a next hop.
#[derive(Debug, thiserror::Error)]
pub(super) enum HopError {
    /// This host has no route to the address, so no server was contacted.
    #[error("{0}")]
    NoRoute(String),
    /// The connection could not be established.
    #[error("{0}")]
    Unreachable(String),
    /// The connection was lost.
    #[error("{0}")]
    Io(String),
    /// The next hop violated the SMTP protocol.
    #[error("{0}")]
    Protocol(&'static str),
    /// The next hop refused the session.
    #[error("refused: {0}")]
    Refused(String),
    /// The next hop advertised STARTTLS but refused the command.
    #[error("STARTTLS was refused: {0}")]
    NoTls(String),
    /// The next hop advertised STARTTLS, but the handshake failed.
    #[error("the TLS handshake failed: {0}")]
    Handshake(String),
    /// The next hop is this host.
    #[error("the next hop calls itself by our own name")]
    Ourselves,
    /// The service is shutting down, or another node may now send the message.
    #[error("this node sends the message no more")]
    Stopped,
}

impl HopError {
    fn unreachable(error: &io::Error) -> Self {
        use io::ErrorKind::{AddrNotAvailable, HostUnreachable, NetworkUnreachable, Unsupported};
        match error.kind() {
            NetworkUnreachable | HostUnreachable | AddrNotAvailable | Unsupported => {
                Self::NoRoute(error.to_string())
            }
            _ => Self::Unreachable(error.to_string()),
        }
    }

    /// Converts an I/O error during the start of TLS into a handshake error.
    fn of_handshake(self) -> Self {
        match self {
            Self::Io(text) => Self::Handshake(text),
            other => other,
        }
    }
}

impl From<io::Error> for HopError {
    fn from(error: io::Error) -> Self {
        Self::Io(error.to_string())
    }
}

/// A client connection that has completed EHLO.
pub(super) struct Client {
    stream: Box<dyn Stream>,
    buffer: Vec<u8>,
    responses: ResponseReader,
    pub(super) extensions: Extensions,
    /// The TLS version and cipher suite.
    pub(super) tls: Option<String>,
    /// The connection is in plaintext because the advertised TLS did not work. Rejections are then
    /// treated as temporary.
    pub(super) fallback: bool,
    /// The next hop has stopped accepting data.
    broken: bool,
    /// Cancels every wait except the one for the reply to the end of data.
    stop: CancellationToken,
    /// Receives the session transcript, if one was requested.
    talk: Option<Talk>,
}

/// The number of bytes written or read in one step.
enum Moved {
    Out(usize),
    In(usize),
}

/// Runs `work` with a timeout and aborts it if `stop` is cancelled.
async fn within<T>(
    stop: &CancellationToken,
    patience: Duration,
    work: impl Future<Output = Result<T, HopError>>,
) -> Result<T, HopError> {
    tokio::select! {
        biased;
        done = timeout(patience, work) => done.map_err(io::Error::from)?,
        () = stop.cancelled() => Err(HopError::Stopped),
    }
}

impl Client {
    async fn open(address: SocketAddr, stop: &CancellationToken) -> Result<Self, HopError> {
        let connecting = async {
            let connected = timeout(CONNECT, TcpStream::connect(address)).await;
            connected.map_err(io::Error::from).flatten().map_err(|e| HopError::unreachable(&e))
        };
        let stream = within(stop, CONNECT * 2, connecting).await?;
        let _ = stream.set_nodelay(true);
        Ok(Self {
            stream: Box::new(stream),
            buffer: Vec::new(),
            responses: ResponseReader::default(),
            extensions: Extensions::default(),
            tls: None,
            fallback: false,
            broken: false,
            stop: stop.clone(),
            talk: None,
        })
    }

    fn note(&self, who: &str, lines: &str) {
        if let Some(talk) = &self.talk {
            talk.lock().extend(lines.lines().map(|line| format!("{who} {line}")));
        }
    }

    async fn greet(&mut self, own: &str) -> Result<(), HopError> {
        let greeting = self.response(ANSWER).await?;
        self.note("<", &format!("{} {}", greeting.code, greeting.text()));
        if !greeting.is_positive() {
            return Err(HopError::Refused(greeting.text()));
        }
        self.hello(own).await
    }

    /// Connects to a relay host with its configured TLS mode and certificate verification, and
    /// authenticates if credentials are configured.
    pub(super) async fn connect_relay(
        address: SocketAddr,
        own: &str,
        relay: &RelayTo,
        stop: &CancellationToken,
    ) -> Result<Self, HopError> {
        let mut client = Self::open(address, stop).await?;
        client.talk.clone_from(&relay.talk);
        client.note("=", &format!("connected to {address}"));
        let (to, tls) = ((address, relay.host.as_str()), relay.tls.clone());
        match relay.protection {
            RelayTls::Tls => {
                client = client.shake_hands(tls, to).await?;
                client.greet(own).await?;
            }
            RelayTls::StartTls => {
                client.greet(own).await?;
                if !client.extensions.start_tls {
                    return Err(HopError::Refused("it offers no STARTTLS".to_owned()));
                }
                client = client.start_tls(tls, to, own).await?;
            }
            RelayTls::None => client.greet(own).await?,
        }
        if let Some((user, password)) = &relay.account {
            client.sign_on(user, password).await?;
        }
        Ok(client)
    }

    /// Authenticates with PLAIN (RFC 4616) if it is advertised, and with LOGIN otherwise.
    async fn sign_on(&mut self, user: &str, password: &str) -> Result<(), HopError> {
        const SECRET: &str = "(the password)";
        let encoded = |text: &str| STANDARD.encode(text);
        let answer = if self.extensions.plain {
            let plain = encoded(&format!("\0{user}\0{password}"));
            self.say(&format!("AUTH PLAIN {plain}\r\n"), SECRET).await?
        } else {
            let mut answer = self.command("AUTH LOGIN\r\n").await?;
            for text in [user, password] {
                if answer.code == 334 {
                    answer = self.say(&format!("{}\r\n", encoded(text)), SECRET).await?;
                }
            }
            answer
        };
        match answer.code {
            235 => Ok(()),
            _ => Err(HopError::Refused(format!(
                "the sign-on as {user} is refused: {}",
                answer.text()
            ))),
        }
    }

    /// Connects, sends EHLO and starts TLS if the next hop advertises it. If `tls` is `None`, the
    /// session stays in plaintext.
    pub(super) async fn connect(
        address: SocketAddr,
        host: &str,
        own: &str,
        tls: Option<Arc<rustls::ClientConfig>>,
        stop: &CancellationToken,
    ) -> Result<Self, HopError> {
        let mut client = Self::open(address, stop).await?;
        client.greet(own).await?;
        match tls {
            Some(config) if client.extensions.start_tls => {
                client.start_tls(config, (address, host), own).await
            }
            _ => {
                client.fallback = client.extensions.start_tls;
                Ok(client)
            }
        }
    }

    async fn hello(&mut self, own: &str) -> Result<(), HopError> {
        let mut response = self.command(&format!("EHLO {own}\r\n")).await?;
        self.extensions = Extensions::parse(&response);
        if response.is_permanent() {
            self.extensions = Extensions::default();
            response = self.command(&format!("HELO {own}\r\n")).await?;
        }
        if !response.is_positive() {
            return Err(HopError::Refused(response.text()));
        }
        let name =
            response.lines.first().and_then(|line| line.split(' ').next()).unwrap_or_default();
        if name.eq_ignore_ascii_case(own) { Err(HopError::Ourselves) } else { Ok(()) }
    }

    async fn start_tls(
        mut self,
        config: Arc<rustls::ClientConfig>,
        (address, host): (SocketAddr, &str),
        own: &str,
    ) -> Result<Self, HopError> {
        let response = self.command("STARTTLS\r\n").await.map_err(HopError::of_handshake)?;
        if !response.is_positive() {
            return Err(HopError::NoTls(response.text()));
        }
        if !self.buffer.is_empty() {
            return Err(HopError::Protocol("it sent something behind STARTTLS"));
        }
        self = self.shake_hands(config, (address, host)).await?;
        // With TLS 1.3, a server's rejection of the handshake is seen only at this first read.
        self.hello(own).await.map_err(HopError::of_handshake)?;
        Ok(self)
    }

    async fn shake_hands(
        mut self,
        config: Arc<rustls::ClientConfig>,
        (address, host): (SocketAddr, &str),
    ) -> Result<Self, HopError> {
        let name = ServerName::try_from(host.to_owned()).unwrap_or(address.ip().into());
        let connecting = TlsConnector::from(config).connect(name, self.stream);
        let connecting = async { Ok(timeout(HANDSHAKE, connecting).await) };
        let stream = within(&self.stop, HANDSHAKE * 2, connecting)
            .await?
            .map_err(io::Error::from)
            .flatten()
            .map_err(|error| HopError::Handshake(error.to_string()))?;
        self.tls = Some(describe(stream.get_ref().1));
        self.stream = Box::new(stream);
        self.note("=", &format!("TLS: {}", self.tls.as_deref().unwrap_or_default()));
        Ok(self)
    }

    /// Sends a command and waits for its reply.
    pub(super) async fn command(&mut self, line: &str) -> Result<Response, HopError> {
        self.say(line, line).await
    }

    /// Sends a command and writes `logged` to the transcript in its place, so that secrets are not
    /// recorded.
    async fn say(&mut self, line: &str, shown: &str) -> Result<Response, HopError> {
        self.note(">", shown);
        self.write(line.as_bytes()).await?;
        let answer = self.response(ANSWER).await?;
        self.note("<", &format!("{} {}", answer.code, answer.text()));
        Ok(answer)
    }

    /// Reads the next reply.
    pub(super) async fn answer(&mut self) -> Result<Response, HopError> {
        self.response(ANSWER).await
    }

    /// Reads a reply within `limit`. If the reply is cut off, the part that was received is
    /// returned.
    async fn response(&mut self, patience: Duration) -> Result<Response, HopError> {
        let patience = if self.broken { patience.min(LAST_WORDS) } else { patience };
        let stop = self.stop.clone();
        match within(&stop, patience, self.read_response()).await {
            Err(HopError::Stopped) => Err(HopError::Stopped),
            Err(error) => self.responses.rest(&mut self.buffer).ok_or(error),
            response => response,
        }
    }

    async fn read_response(&mut self) -> Result<Response, HopError> {
        let mut block = [0; 4096];
        loop {
            if let Some(response) =
                self.responses.next(&mut self.buffer).map_err(HopError::Protocol)?
            {
                return Ok(response);
            }
            match self.stream.read(&mut block).await? {
                0 => return Err(HopError::Io("it closed the connection".into())),
                n => self.buffer.extend_from_slice(block.get(..n).unwrap_or_default()),
            }
        }
    }

    /// Writes bytes without waiting for a reply. A write error surfaces only when the reply is
    /// read, because a server that disconnects may have sent the reason first.
    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<(), HopError> {
        let write = async {
            self.stream.write_all(bytes).await?;
            Ok(self.stream.flush().await?)
        };
        match within(&self.stop, BLOCK, write).await {
            Err(HopError::Stopped) => return Err(HopError::Stopped),
            written => self.broken |= written.is_err(),
        }
        Ok(())
    }

    /// Sends the message data without the final dot. Returns `Some` if the next hop rejects the
    /// message before it has all the data.
    pub(super) async fn text(&mut self, text: &[u8]) -> Result<Option<Response>, HopError> {
        let (mut rest, mut read) = (text, [0; 4096]);
        loop {
            if let Some(early) =
                self.responses.next(&mut self.buffer).map_err(HopError::Protocol)?
            {
                return refusal(early);
            }
            let block = rest.get(..BLOCK_SIZE.min(rest.len())).unwrap_or_default();
            let stop = self.stop.clone();
            match within(&stop, BLOCK, self.exchange(block, &mut read)).await {
                Ok(Moved::Out(_)) if block.is_empty() => return Ok(None),
                Ok(Moved::Out(count)) => rest = rest.get(count..).unwrap_or_default(),
                Ok(Moved::In(count)) if count > 0 => {
                    self.buffer.extend_from_slice(read.get(..count).unwrap_or_default());
                }
                Err(HopError::Stopped) => return Err(HopError::Stopped),
                Ok(Moved::In(_)) | Err(_) => {
                    self.broken = true;
                    return refusal(self.response(LAST_WORDS).await?);
                }
            }
        }
    }

    /// Writes part of `block`, or flushes the stream if `block` is empty, unless input arrives
    /// first.
    async fn exchange(&mut self, block: &[u8], read: &mut [u8]) -> Result<Moved, HopError> {
        let moved = poll_fn(|context| {
            let mut read = ReadBuf::new(read);
            if Pin::new(&mut self.stream).poll_read(context, &mut read)?.is_ready() {
                return Poll::Ready(Ok(Moved::In(read.filled().len())));
            }
            let stream = Pin::new(&mut self.stream);
            if block.is_empty() {
                return stream.poll_flush(context).map_ok(|()| Moved::Out(0));
            }
            stream.poll_write(context, block).map_ok(Moved::Out)
        });
        let moved: io::Result<Moved> = moved.await;
        Ok(moved?)
    }

    /// Sends the final dot after a 354 reply and waits for the result. The wait continues during
    /// shutdown, because the next hop may have the message from this point on.
    pub(super) async fn end(&mut self) -> Result<Response, HopError> {
        let stop = std::mem::take(&mut self.stop);
        let ended = match self.write(b".\r\n").await {
            Ok(()) => self.response(VERDICT).await,
            Err(error) => Err(error),
        };
        self.stop = stop;
        ended
    }

    /// Sends QUIT and closes the connection after a short wait.
    pub(super) async fn quit(mut self) {
        let _ = timeout(Duration::from_secs(5), self.command("QUIT\r\n")).await;
        let _ = self.stream.shutdown().await;
    }
}

/// Validates a reply that arrived before the end of data. Only a rejection is valid at that point.
fn refusal(answer: Response) -> Result<Option<Response>, HopError> {
    match answer.is_transient() || answer.is_permanent() {
        true => Ok(Some(answer)),
        false => Err(HopError::Protocol("it answered before it had the message")),
    }
}

/// Applies dot-stuffing (RFC 5321 §4.5.2) without adding the final dot. The message has no bare CR
/// or LF, because line endings were normalised on receipt.
pub(crate) fn stuffed(message: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(message.len() + message.len() / 64 + 8);
    for line in message.split_inclusive(|byte| *byte == b'\n') {
        if line.first() == Some(&b'.') {
            out.push(b'.');
        }
        out.extend_from_slice(line);
    }
    if !out.is_empty() && !out.ends_with(b"\r\n") {
        out.extend_from_slice(b"\r\n");
    }
    out
}

/// Returns the NOTIFY parameter, or an empty string for the default value.
pub(super) fn notify(bits: u8) -> String {
    if bits & 7 == 6 {
        return String::new();
    }
    let words: Vec<&str> = [(1, "SUCCESS"), (2, "FAILURE"), (4, "DELAY")]
        .into_iter()
        .filter(|(bit, _)| bits & bit != 0)
        .map(|(_, word)| word)
        .collect();
    let mut parameter = String::from(" NOTIFY=");
    let _ =
        write!(parameter, "{}", if words.is_empty() { "NEVER".into() } else { words.join(",") });
    parameter
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_sent_reads_back_as_the_message() {
        for message in [&b"a\r\n"[..], b".\r\n", b"..\r\n.a\r\n", b"\r\n.\r\n", b"a", b""] {
            let mut reader = crate::codec::DataReader::new(1000);
            let stuffed = [&stuffed(message)[..], b".\r\n"].concat();
            assert_eq!(reader.feed(&stuffed), (stuffed.len(), true), "{message:?}");
            let read = reader.finish().unwrap();
            assert!(read.starts_with(message), "{message:?}");
        }
    }

    #[test]
    fn notify_is_said_when_it_is_not_the_default() {
        for (bits, text) in [
            (6, ""),
            (0, " NOTIFY=NEVER"),
            (1, " NOTIFY=SUCCESS"),
            (7, " NOTIFY=SUCCESS,FAILURE,DELAY"),
            (0xc6, ""), // The internal bits are ignored.
        ] {
            assert_eq!(notify(bits), text);
        }
    }

    #[test]
    fn extensions_are_read_without_case() {
        let lines = ["x.test", "size 100", "Pipelining", "8BITMIME", "STARTTLS"];
        let response = Response { code: 250, lines: lines.map(String::from).to_vec() };
        let found = Extensions::parse(&response);
        assert!(found.pipelining && found.eight_bit && found.start_tls && !found.utf8);
        assert_eq!(found.size, Some(100));
    }
}
