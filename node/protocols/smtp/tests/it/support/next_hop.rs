//! A mock next hop that replies according to a script and records everything that it receives.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_testkit::eventually;
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpSocket, TcpStream},
};

/// Reserves a port for next hops on 127.0.0.2 and above until the process ends.
///
/// The port stays bound on 127.0.0.1, so no other test can choose it. That socket does not listen and refuses connections.
pub async fn free_port() -> u16 {
    static RESERVED: Mutex<Vec<TcpSocket>> = Mutex::new(Vec::new());
    loop {
        let first = TcpSocket::new_v4().unwrap();
        first.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let port = first.local_addr().unwrap().port();
        if TcpListener::bind(("127.0.0.2", port)).await.is_ok()
            && TcpListener::bind(("127.0.0.3", port)).await.is_ok()
        {
            RESERVED.lock().unwrap().push(first);
            return port;
        }
    }
}

/// The AUTH PLAIN response for the user `company` with the password `of the company`.
const PLAIN_CREDENTIALS: &str = "AGNvbXBhbnkAb2YgdGhlIGNvbXBhbnk=";

/// The AUTH LOGIN response for the password `ab`, which is as short as a command verb.
const SHORT_PASSWORD: &str = "YWI=";

/// The behaviour of a mock next hop.
#[derive(Clone, Debug)]
pub struct Script {
    pub greeting: &'static str,
    /// The host name and keywords of the EHLO response. If the list is empty, the host never
    /// responds to EHLO.
    pub extensions: &'static [&'static str],
    /// The reply to MAIL.
    pub mail: &'static str,
    /// The number of recipients accepted per transaction. Further recipients get 452.
    pub max_recipients: usize,
    /// Replies to RCPT by address prefix. Other recipients get 250.
    pub rcpt: &'static [(&'static str, &'static str)],
    /// Successive replies to the end of data, after which the reply is 250. A reply that ends with
    /// LF is sent verbatim.
    pub end: &'static [&'static str],
    /// Whether STARTTLS works.
    pub tls: bool,
    /// The number of handshakes that fail before one succeeds.
    pub bad_handshakes: usize,
    /// The reply to MAIL on a plaintext connection, if it differs.
    pub mail_without_tls: Option<&'static str>,
    /// The host sends this reply after this many bytes of message data and disconnects.
    pub early_reply: Option<(usize, &'static str)>,
    /// The host disconnects after a reply with this prefix.
    pub disconnect_after: Option<&'static str>,
    /// A message with more `DKIM-Signature` fields than this is rejected.
    pub max_signatures: usize,
}

pub const WELL_BEHAVED: Script = Script {
    greeting: "220 hop.test ESMTP",
    extensions: &["hop.test", "PIPELINING", "8BITMIME", "SIZE 10000000", "DSN", "SMTPUTF8"],
    mail: "250 ok",
    max_recipients: usize::MAX,
    rcpt: &[],
    end: &[],
    tls: false,
    bad_handshakes: 0,
    mail_without_tls: None,
    early_reply: None,
    disconnect_after: None,
    max_signatures: usize::MAX,
};

#[derive(Default)]
pub struct Recording {
    /// The commands of all connections, in order.
    pub commands: Vec<String>,
    /// The messages as they were received, without the final dot.
    pub messages: Vec<Vec<u8>>,
    ends: usize,
    pub handshakes: usize,
    pub bad_handshakes: usize,
    pub connections: usize,
}

#[derive(Clone)]
pub struct NextHop {
    /// The host's self-signed certificate.
    pub certificate: String,
    tls: posthouse_auth::ServerTls,
    pub seen: Arc<Mutex<Recording>>,
    /// While this flag is set, the host withholds its reply to the end of data.
    pub stall: Arc<AtomicBool>,
}

impl NextHop {
    pub async fn start(ip: &str, port: u16, script: Script) -> Self {
        let tls = super::self_signed_tls(&[super::HOST, "relay.test"]);
        Self::with_certificate(ip, port, script, tls).await
    }

    pub async fn with_certificate(
        ip: &str,
        port: u16,
        script: Script,
        (tls, certificate): (posthouse_auth::ServerTls, String),
    ) -> Self {
        let listener = TcpListener::bind((ip, port)).await.unwrap();
        let hop = Self { certificate, tls, seen: Arc::default(), stall: Arc::default() };
        let serving = hop.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (hop, script) = (serving.clone(), script.clone());
                tokio::spawn(async move { hop.greet(stream, script).await });
            }
        });
        hop
    }

    /// Waits for `count` messages and returns all that were received.
    pub async fn wait(&self, count: usize) -> Vec<String> {
        let received = || self.seen.lock().unwrap().messages.len();
        let what = format!("{count} messages at the next hop");
        eventually(&what, async || self.commands(), |_| received() >= count).await;
        let seen = self.seen.lock().unwrap();
        seen.messages.iter().map(|text| String::from_utf8_lossy(text).into_owned()).collect()
    }

    pub fn commands(&self) -> Vec<String> {
        self.seen.lock().unwrap().commands.clone()
    }

    async fn greet(&self, mut stream: TcpStream, script: Script) {
        self.seen.lock().unwrap().connections += 1;
        if send_reply(&mut stream, script.greeting).await
            && let Some(stream) = self.converse(stream, &script, false).await
        {
            {
                let mut seen = self.seen.lock().unwrap();
                if seen.bad_handshakes < script.bad_handshakes {
                    seen.bad_handshakes += 1;
                    return;
                }
            }
            let acceptor = tokio_rustls::TlsAcceptor::from(self.tls.config());
            if let Ok(stream) = acceptor.accept(stream).await {
                self.seen.lock().unwrap().handshakes += 1;
                self.converse(stream, &script, true).await;
            }
        }
    }

    /// Runs the session until it ends, or returns the stream when TLS is to be started on it.
    async fn converse<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        script: &Script,
        secure: bool,
    ) -> Option<S> {
        let seen = &self.seen;
        let (read, mut write) = tokio::io::split(stream);
        let mut read = BufReader::new(read);
        let (mut line, mut recipients, mut login_prompts) = (Vec::new(), 0, 0);
        loop {
            line.clear();
            if !matches!(read.read_until(b'\n', &mut line).await, Ok(n) if n > 0) {
                return None;
            }
            let command = String::from_utf8_lossy(&line).trim_end().to_owned();
            seen.lock().unwrap().commands.push(command.clone());
            let verb = command.get(..4).unwrap_or_default().to_ascii_uppercase();
            let reply = match verb.as_str() {
                "EHLO" if script.extensions.is_empty() => std::future::pending().await,
                "EHLO" => {
                    let last = script.extensions.len() - 1;
                    let lines: Vec<String> = script
                        .extensions
                        .iter()
                        .enumerate()
                        .map(|(i, word)| format!("250{}{word}", if i == last { ' ' } else { '-' }))
                        .collect();
                    lines.join("\r\n")
                }
                "MAIL" => {
                    recipients = 0;
                    let clear = script.mail_without_tls.filter(|_| !secure);
                    clear.unwrap_or(script.mail).to_owned()
                }
                "RCPT" if recipients >= script.max_recipients => "452 4.5.3 too many".to_owned(),
                "RCPT" => {
                    recipients += 1;
                    let address = command.split(['<', '>']).nth(1).unwrap_or_default();
                    let found = script.rcpt.iter().find(|(start, _)| address.starts_with(start));
                    found.map_or("250 2.1.5 ok", |(_, reply)| reply).to_owned()
                }
                "DATA" => {
                    if !send_reply(&mut write, "354 go on").await {
                        return None;
                    }
                    let mut text = Vec::new();
                    while !text.ends_with(b"\r\n.\r\n") && text != b".\r\n" {
                        if !matches!(read.read_until(b'\n', &mut text).await, Ok(n) if n > 0) {
                            return None;
                        }
                        if let Some((_, early)) =
                            script.early_reply.filter(|(limit, _)| text.len() > *limit)
                        {
                            send_reply(&mut write, early).await;
                            return None;
                        }
                    }
                    let lines = text.split(|byte| *byte == b'\n');
                    let signatures = lines.filter(|line| line.starts_with(b"DKIM-Signature:"));
                    let reply = if signatures.count() > script.max_signatures {
                        "554 Transaction failed: Duplicate header 'DKIM-Signature'.".to_owned()
                    } else {
                        let mut seen = seen.lock().unwrap();
                        let reply = script.end.get(seen.ends).copied().unwrap_or("250 2.0.0 taken");
                        seen.ends += 1;
                        if reply.starts_with('2') {
                            text.truncate(text.len() - 3);
                            seen.messages.push(text);
                        }
                        reply.to_owned()
                    };
                    while self.stall.load(Ordering::SeqCst) {
                        tokio::time::sleep(Duration::from_millis(5)).await;
                    }
                    reply
                }
                "QUIT" => "221 bye".to_owned(),
                "AUTH" if line.len() > 512 => "500 5.5.2 line too long".to_owned(),
                "AUTH" if command == "AUTH XOAUTH2" => "334 ".to_owned(),
                _ if command.contains("dXNlcj1") => xoauth2_reply(&command),
                "" => "535 5.7.8 the token is not valid".to_owned(),
                // AUTH LOGIN prompts for the user name and then for the password.
                "AUTH" if command == "AUTH LOGIN" => {
                    login_prompts = 2;
                    "334 VXNlcm5hbWU6".to_owned()
                }
                _ if login_prompts == 2 => {
                    login_prompts = 1;
                    "334 UGFzc3dvcmQ6".to_owned()
                }
                _ if login_prompts == 1 => {
                    login_prompts = 0;
                    if command == SHORT_PASSWORD { "235 welcome" } else { "535 5.7.8 who is that?" }
                        .to_owned()
                }
                "AUTH" if command.ends_with(PLAIN_CREDENTIALS) => "235 welcome".to_owned(),
                "AUTH" => "535 5.7.8 who is that?".to_owned(),
                "STAR" if script.tls => {
                    send_reply(&mut write, "220 go on").await;
                    return Some(read.into_inner().unsplit(write));
                }
                "STAR" => "454 not now".to_owned(),
                _ => "250 ok".to_owned(),
            };
            let last = script.disconnect_after.is_some_and(|last| reply.starts_with(last));
            if !send_reply(&mut write, &reply).await || verb == "QUIT" || last {
                return None;
            }
        }
    }
}

/// Accepts the tokens of the user `company` that start with `valid`, and quotes those that start
/// with `echo`. Other tokens get the challenge that describes an error.
fn xoauth2_reply(command: &str) -> String {
    let message = STANDARD.decode(command.trim_start_matches("AUTH XOAUTH2 ")).unwrap();
    let message = String::from_utf8(message).unwrap();
    let token = message.strip_prefix("user=company\x01auth=Bearer ").unwrap();
    match token.strip_suffix("\x01\x01").unwrap() {
        token if token.starts_with("valid") => "235 welcome".to_owned(),
        token if token.starts_with("echo") => format!("535-{token}\r\n535 {command}"),
        _ => format!("334 {}", STANDARD.encode(r#"{"status":"401"}"#)),
    }
}

async fn send_reply(write: &mut (impl AsyncWrite + Unpin), text: &str) -> bool {
    let end = if text.ends_with('\n') { "" } else { "\r\n" };
    write.write_all(format!("{text}{end}").as_bytes()).await.is_ok() && write.flush().await.is_ok()
}
