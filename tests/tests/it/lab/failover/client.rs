//! A mail client that knows only the cluster's host name and the addresses to which it resolves.

use std::{
    net::{IpAddr, SocketAddr, TcpStream},
    path::Path,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use posthouse_tests::{
    cluster::TIMEOUT,
    netns::Namespace,
    node::PASSWORD,
    wire::{Imap, LineStream, Smtp, tls_config},
};
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use serde_json::{Value, json};

pub(super) const HOST_NAME: &str = "mail.example.test";
/// A user who receives no mail from [`Client::wait_for_all_protocols`].
pub(super) const RECIPIENT: &str = "bob";
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(50);
const USER: &str = "anna";
/// The TCP and TLS handshakes have short timeouts, because an attempt that waits for a failed node
/// would add its own timeout to the measured time.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(100);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(300);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug)]
enum Protocol {
    Imap,
    Smtp,
    Webmail,
}

pub(super) struct Client {
    host: Namespace,
    addresses: [IpAddr; 2],
    tls: Arc<ClientConfig>,
    cookie: String,
    account: Value,
}

impl Client {
    /// Signs in to webmail. The client uses this session for all later requests.
    pub(super) fn sign_in(host: Namespace, addresses: [IpAddr; 2], ca: &Path) -> Result<Self> {
        let tls = tls_config(ca)?;
        let mut client = Self { host, addresses, tls, cookie: String::new(), account: Value::Null };
        let credentials = json!({"name": USER, "password": PASSWORD}).to_string();
        let (headers, _) = client.https(addresses[0], "POST /api/v1/session", &credentials)?;
        let cookie = headers.iter().find_map(|line| line.strip_prefix("set-cookie: "));
        client.cookie =
            cookie.and_then(|value| value.split(';').next()).context("no cookie")?.into();
        let (_, session) = client.https(addresses[0], "GET /jmap/session", "")?;
        client.account = session["primaryAccounts"]["urn:ietf:params:jmap:mail"].clone();
        Ok(client)
    }

    /// Retries every protocol over IPv4 and IPv6 until it works. Returns the time from `began` until
    /// the last one did.
    pub(super) fn wait_for_all_protocols(&self, began: Instant) -> Result<Duration> {
        let retry = |protocol: Protocol, address: IpAddr| loop {
            match self.attempt(protocol, address) {
                Err(_) if began.elapsed() < TIMEOUT => thread::sleep(RETRY_DELAY),
                result => return result.with_context(|| format!("{protocol:?} at {address}")),
            }
        };
        thread::scope(|scope| {
            let attempts = [Protocol::Imap, Protocol::Smtp, Protocol::Webmail]
                .map(|protocol| self.addresses.map(|ip| scope.spawn(move || retry(protocol, ip))));
            attempts.into_iter().flatten().try_for_each(|attempt| attempt.join().unwrap())
        })?;
        Ok(began.elapsed())
    }

    fn attempt(&self, protocol: Protocol, address: IpAddr) -> Result<()> {
        match protocol {
            Protocol::Imap => self.inbox(address, USER).map(drop),
            Protocol::Smtp => {
                self.submit(address, "chen", &format!("{}@example.test", uuid::Uuid::new_v4()))
            }
            Protocol::Webmail => self.list_folders(address),
        }
    }

    /// Returns the Message-IDs in a user's INBOX.
    pub(super) fn inbox(&self, address: IpAddr, user: &str) -> Result<Vec<String>> {
        Imap::login_over(self.connect(address, 993)?, user, PASSWORD)?.message_ids("INBOX")
    }

    /// Submits a message, and succeeds if the server acknowledges it.
    pub(super) fn submit(&self, address: IpAddr, recipient: &str, id: &str) -> Result<()> {
        let mut smtp = Smtp::greet(self.connect(address, 465)?)?;
        let credentials = BASE64_STANDARD.encode(format!("\0{USER}\0{PASSWORD}"));
        for (command, code) in [
            (format!("AUTH PLAIN {credentials}"), "235"),
            (format!("MAIL FROM:<{USER}@example.test>"), "250"),
            (format!("RCPT TO:<{recipient}@example.test>"), "250"),
            ("DATA".to_owned(), "354"),
            (format!("From: <{USER}@example.test>\r\nMessage-ID: <{id}>\r\n\r\nText\r\n."), "250"),
        ] {
            let reply = smtp.command(&command)?;
            ensure!(reply.starts_with(code), "{reply}");
        }
        Ok(())
    }

    fn list_folders(&self, address: IpAddr) -> Result<()> {
        let request = json!({
            "using": ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"],
            "methodCalls": [["Mailbox/get", {"accountId": self.account}, "0"]],
        });
        let (_, response) = self.https(address, "POST /jmap/api", &request.to_string())?;
        let folders = response["methodResponses"][0][1]["list"].as_array();
        ensure!(
            folders.into_iter().flatten().any(|folder| folder["role"] == "inbox"),
            "{response}"
        );
        Ok(())
    }

    /// Returns the header lines and the body of a successful response. HTTP/1.0 rules out chunked
    /// encoding.
    fn https(&self, address: IpAddr, request: &str, body: &str) -> Result<(Vec<String>, Value)> {
        let mut stream = self.connect(address, 443)?;
        let (cookie, length) = (&self.cookie, body.len());
        let request = format!(
            "{request} HTTP/1.0\r\nHost: {HOST_NAME}\r\nCookie: {cookie}\r\nX-Posthouse-Request: 1\r\n\
             Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        stream.send(request.as_bytes())?;
        let status = stream.line()?;
        let mut lines = std::iter::from_fn(|| stream.line().ok());
        let headers = lines.by_ref().take_while(|line| !line.is_empty()).collect();
        let body: String = lines.collect();
        ensure!(status.contains(" 200 "), "{status}: {body}");
        Ok((headers, serde_json::from_str(&body)?))
    }

    /// Connects with TLS and verifies the certificate for [`HOST_NAME`].
    fn connect(&self, address: IpAddr, port: u16) -> Result<LineStream> {
        let server = SocketAddr::new(address, port);
        let mut tcp =
            self.host.run(|| Ok(TcpStream::connect_timeout(&server, CONNECT_TIMEOUT)?))?;
        tcp.set_nodelay(true)?;
        tcp.set_read_timeout(Some(HANDSHAKE_TIMEOUT))?;
        let mut tls = ClientConnection::new(self.tls.clone(), HOST_NAME.try_into()?)?;
        while tls.is_handshaking() {
            tls.complete_io(&mut tcp)?;
        }
        tcp.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        Ok(LineStream::new(StreamOwned::new(tls, tcp)))
    }
}
