//! A POP3 client session (RFC 1939, with STLS from RFC 2595).

pub(crate) mod codec;

use std::{collections::HashMap, time::Duration};

use posthouse_import::{
    FetchResult,
    SourceError::{self, Permanent, Transient},
    SourceItem,
};
use posthouse_net::{Stream, egress};
use posthouse_remote_storage::net::{self, OlderCiphers};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    time::timeout,
};
use zeroize::Zeroizing;

use self::codec::Status;
use crate::{CollectionSettings, TlsMode};

/// The timeout for sending a command, and for receiving one line.
const IO_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for a whole multi-line response, so that a server cannot prolong a run indefinitely.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_STATUS_LINE: u64 = 4096;
const MAX_LISTING_BYTES: u64 = 32 << 20;

pub(crate) struct Pop3Session {
    stream: BufReader<Box<dyn Stream>>,
    password: Zeroizing<String>,
    /// The messages, oldest first.
    pub(crate) items: Vec<SourceItem>,
    /// The message numbers of this session, by unique id.
    numbers: HashMap<String, u32>,
    /// The number of lines in the server's listing that could not be parsed.
    pub(crate) unparsed: usize,
    /// The number of messages that this session has downloaded and that have not been stored.
    pub(crate) unstored: usize,
}

fn connection_lost(reason: impl std::fmt::Display) -> SourceError {
    Transient(format!("the connection to the server was lost: {reason}"))
}

async fn start_tls(
    stream: Box<dyn Stream>,
    settings: &CollectionSettings,
) -> Result<Box<dyn Stream>, SourceError> {
    let pin = Some(settings.fingerprint.as_str());
    let tls = net::start_tls(stream, &settings.host, pin, OlderCiphers::Never).await;
    Ok(tls.map_err(|error| Permanent(error.to_string()))?.stream)
}

impl Pop3Session {
    /// Connects, authenticates and lists the messages.
    pub(crate) async fn open(
        settings: &CollectionSettings,
        password: &str,
    ) -> Result<Self, SourceError> {
        let (host, port) = (&settings.host, settings.effective_port());
        egress::admit().map_err(|refusal| Permanent(refusal.to_string()))?;
        let stream = net::connect(host, port).await.map_err(|error| {
            Permanent(format!("{error}. Check the server name, the port and the firewall"))
        })?;
        let mut stream: Box<dyn Stream> = Box::new(stream);
        if settings.tls == TlsMode::Tls {
            stream = start_tls(stream, settings).await?;
        }
        let (items, numbers, unparsed) = Default::default();
        let (stream, password) = (BufReader::new(stream), Zeroizing::new(password.to_owned()));
        let mut session = Self { stream, password, items, numbers, unparsed, unstored: 0 };
        let greeting = session.read_status().await.map_err(|_| {
            Permanent(format!(
                "{host} did not send a POP3 greeting: check the port and the TLS mode"
            ))
        })?;
        session.require_ok(&greeting, "the server refused the connection")?;
        if settings.tls == TlsMode::Starttls {
            let problem = "the server does not support STLS, so no password was sent: try TLS";
            session.execute("STLS", problem).await?;
            // Dropping the buffer discards everything that was received before TLS.
            session.stream =
                BufReader::new(start_tls(session.stream.into_inner(), settings).await?);
        }
        session.login(settings, &greeting).await?;
        session.list().await?;
        Ok(session)
    }

    async fn login(
        &mut self,
        settings: &CollectionSettings,
        greeting: &Status,
    ) -> Result<(), SourceError> {
        let user = &settings.user;
        let status = if settings.apop {
            let digest = greeting.apop_digest(&self.password);
            let unsupported = || Permanent("the server does not offer APOP: disable it".into());
            self.command(&format!("APOP {user} {}", digest.ok_or_else(unsupported)?)).await?
        } else {
            match self.command(&format!("USER {user}")).await? {
                status if !status.is_ok => status,
                _ => self.command(&Zeroizing::new(format!("PASS {}", *self.password))).await?,
            }
        };
        let remedy = match status.text.split(']').next().unwrap_or_default() {
            _ if status.is_ok => return Ok(()),
            "[IN-USE" => "another client has locked the mailbox; the next run tries again",
            "[LOGIN-DELAY" => "the provider limits how often you may log in; increase the interval",
            "[SYS/TEMP" => "the server has a temporary problem; the next run tries again",
            _ => "check the user name and the password; some providers require an app password",
        };
        let detail = status.quote(&self.password);
        Err(Permanent(format!("{} rejected the login of {user}{detail}: {remedy}", settings.host)))
    }

    async fn list(&mut self) -> Result<(), SourceError> {
        self.execute("LIST", "the server failed to list the messages").await?;
        let sizes = self.read_lines(MAX_LISTING_BYTES).await?;
        let sizes: HashMap<u32, String> = codec::listing(&sizes).flatten().collect();
        self.execute("UIDL", "the server does not support UIDL: collect by IMAP instead").await?;
        let unique_ids = self.read_lines(MAX_LISTING_BYTES).await?;
        let mut copies = HashMap::<String, u32>::new();
        for entry in codec::listing(&unique_ids) {
            let Some((number, id)) = entry else {
                self.unparsed += 1;
                continue;
            };
            // Identical messages may share a unique id (RFC 1939 §7).
            let copy = *copies.entry(id.clone()).and_modify(|copy| *copy += 1).or_insert(1);
            let key = if copy == 1 { id } else { format!("{id} (copy {copy})") };
            let size = sizes.get(&number).and_then(|size| size.split(' ').next()?.parse().ok());
            self.numbers.insert(key.clone(), number);
            self.items.push(SourceItem { key, size: size.unwrap_or(0), ..SourceItem::default() });
        }
        Ok(())
    }

    /// Downloads a message of at most `max_bytes`, or only its header.
    pub(crate) async fn fetch(
        &mut self,
        key: &str,
        header_only: bool,
        max_bytes: u64,
    ) -> Result<FetchResult, SourceError> {
        let Some(number) = self.numbers.get(key) else { return Ok(FetchResult::Gone) };
        let command =
            if header_only { format!("TOP {number} 0") } else { format!("RETR {number}") };
        let status = self.command(&command).await?;
        if !status.is_ok {
            let detail = status.quote(&self.password);
            return Ok(FetchResult::Unreadable(format!("the server failed to return it{detail}")));
        }
        self.unstored += 1;
        Ok(FetchResult::Bytes(self.read_lines(max_bytes).await?.into()))
    }

    /// Deletes messages and ends the session, because DELE takes effect only at QUIT.
    ///
    /// At QUIT, Gmail hides or deletes every downloaded message, even without DELE. If one of them
    /// has not been stored, the connection is closed instead, which changes nothing on the server
    /// (RFC 1939 §6), and an error is returned.
    pub(crate) async fn delete_and_quit(mut self, keys: &[&str]) -> Result<(), SourceError> {
        if self.unstored > 0 {
            self.disconnect().await;
            return Err(Transient("nothing was deleted, because a message was not stored".into()));
        }
        for key in keys {
            if let Some(number) = self.numbers.get(*key) {
                self.execute(&format!("DELE {number}"), "the server failed to delete a message")
                    .await?;
            }
        }
        self.execute("QUIT", "the server failed to delete the collected messages").await
    }

    /// Waits for the server to close its side, so that the next session finds the mailbox unlocked.
    async fn disconnect(mut self) {
        let closed = async {
            self.stream.shutdown().await?;
            tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await
        };
        let _ = timeout(CLOSE_TIMEOUT, closed).await;
    }

    fn require_ok(&self, status: &Status, problem: &str) -> Result<(), SourceError> {
        let error = || Permanent(format!("{problem}{}", status.quote(&self.password)));
        status.is_ok.then_some(()).ok_or_else(error)
    }

    async fn execute(&mut self, command: &str, problem: &str) -> Result<(), SourceError> {
        let status = self.command(command).await?;
        self.require_ok(&status, problem)
    }

    async fn command(&mut self, command: &str) -> Result<Status, SourceError> {
        let line = Zeroizing::new(format!("{command}\r\n"));
        let write = async {
            self.stream.write_all(line.as_bytes()).await?;
            self.stream.flush().await
        };
        timeout(IO_TIMEOUT, write).await.map_err(connection_lost)?.map_err(connection_lost)?;
        self.read_status().await
    }

    async fn read_status(&mut self) -> Result<Status, SourceError> {
        let line = self.read_line(MAX_STATUS_LINE).await?;
        Status::parse(&line).ok_or_else(|| connection_lost("the server's response is not POP3"))
    }

    async fn read_line(&mut self, max_bytes: u64) -> Result<Vec<u8>, SourceError> {
        let (mut line, mut limited) = (Vec::new(), (&mut self.stream).take(max_bytes));
        let read = timeout(IO_TIMEOUT, limited.read_until(b'\n', &mut line)).await;
        read.map_err(|_| connection_lost("the read timed out"))?.map_err(connection_lost)?;
        match line.last() {
            Some(b'\n') => Ok(line),
            _ if limited.limit() == 0 => {
                Err(Transient("the response exceeds the size limit".into()))
            }
            _ => Err(connection_lost("the server closed it")),
        }
    }

    /// Reads a multi-line response. A truncated response is an error.
    async fn read_lines(&mut self, max_bytes: u64) -> Result<Vec<u8>, SourceError> {
        let read = async {
            let mut all = Vec::new();
            loop {
                let room = (max_bytes + b".\r\n".len() as u64).saturating_sub(all.len() as u64);
                let line = self.read_line(room).await?;
                // Only CRLF starts a new line. A server does not stuff a dot after a bare LF.
                let starts_line = all.is_empty() || all.ends_with(b"\r\n");
                match if starts_line { codec::unstuff(&line) } else { Some(line.as_slice()) } {
                    Some(content) => all.extend_from_slice(content),
                    None => return Ok(all),
                }
            }
        };
        timeout(TRANSFER_TIMEOUT, read)
            .await
            .map_err(|_| connection_lost("the transfer timed out"))?
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    /// Returns a session whose server sends `input` and then closes the connection.
    async fn session(input: &[u8]) -> Pop3Session {
        let (client, mut server) = tokio::io::duplex(1 << 16);
        server.write_all(input).await.unwrap();
        let (items, numbers, unparsed) = Default::default();
        let stream: Box<dyn Stream> = Box::new(client);
        let password = Zeroizing::new("secret".to_owned());
        Pop3Session {
            stream: BufReader::new(stream),
            password,
            items,
            numbers,
            unparsed,
            unstored: 0,
        }
    }

    #[tokio::test]
    async fn any_message_is_read_back_whole_or_not_at_all() {
        let mut random = StdRng::seed_from_u64(1939);
        for _ in 0..500 {
            let pieces = [".", "..", "\r\n", "\r\n.\r\n", "x\n.\r\n", "x", "+OK", "\u{fc}"];
            let count = random.random_range(0..12);
            let text: String = (0..count).map(|_| pieces[random.random_range(0..8)]).collect();
            let message = format!("{text}\r\n");
            let stuffed = format!("\r\n{message}").replace("\r\n.", "\r\n..");
            let wire = format!("{}.\r\n", &stuffed[2..]).into_bytes();
            let size = message.len() as u64;
            assert_eq!(session(&wire).await.read_lines(size).await.unwrap(), message.as_bytes());
            assert!(session(&wire).await.read_lines(size - 1).await.is_err(), "{message:?}");
            let truncated = &wire[..random.random_range(0..wire.len())];
            assert!(session(truncated).await.read_lines(size).await.is_err(), "{message:?}");
        }
    }
}
