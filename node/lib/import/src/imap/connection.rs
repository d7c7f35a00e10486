//! The IMAP connection, which sends commands and reads responses with timeouts.

use std::{collections::HashMap, time::Duration};

use bytes::BytesMut;
use posthouse_net::{
    Stream,
    oauth::{self, TokenError},
};
use posthouse_remote_storage::net;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{sleep, timeout},
};
use zeroize::Zeroizing;

use super::{
    ImapAccount, ImapSecurity, LoginMethod,
    codec::{Framer, ImapCommand, ImapResponse, StatusKind, StatusResponse, kerio_digest},
    to_source_error,
};
use crate::SourceError;

/// How long the server may be unresponsive. It may have to read a large folder first.
const IO_TIMEOUT: Duration = Duration::from_secs(300);
/// The timeout for connecting, the greeting and login together.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(90);
/// The buffer space that is reserved for one read.
const READ_BUFFER_SIZE: usize = 256 << 10;

pub(super) struct ImapConnection {
    stream: Box<dyn Stream>,
    buffer: BytesMut,
    framer: Framer,
    sent: u64,
    /// The commands in progress by tag, each with its completion response once that has arrived.
    open: HashMap<String, Option<StatusResponse>>,
    capabilities: Vec<String>,
    pub greeting: String,
}

fn connection_lost(reason: impl std::fmt::Display) -> SourceError {
    SourceError::Transient(format!("the connection to the server was lost: {reason}"))
}

/// Returns whether a response ends a command, as opposed to being an untagged warning.
fn ends_command(status: &StatusResponse) -> bool {
    status.tag != "*" || status.kind == StatusKind::Bye
}

impl ImapConnection {
    /// Connects, sets up TLS as the account specifies, and authenticates.
    pub(super) async fn open(account: &ImapAccount) -> Result<Self, SourceError> {
        let (host, port) = (&account.host, account.port);
        let timeout_message = format!(
            "{host} did not respond to IMAP on port {port} in time: check the port and the TLS mode"
        );
        timeout(LOGIN_TIMEOUT, Self::connect_and_login(account))
            .await
            .map_err(|_| SourceError::Transient(timeout_message))?
    }

    async fn connect_and_login(account: &ImapAccount) -> Result<Self, SourceError> {
        let host = account.host.as_str();
        let mut connection =
            Self::new(Box::new(net::connect(host, account.port).await.map_err(to_source_error)?));
        if account.security == ImapSecurity::Tls {
            connection = connection.start_tls(account).await?;
        }
        // PREAUTH is rejected, because it would leave the owner of the mailbox unknown.
        let greeting = match connection.read_response().await? {
            ImapResponse::StatusResponse(status) if status.kind == StatusKind::Ok => status.text,
            _ => {
                return Err(SourceError::Permanent(format!(
                    "{host} did not send an IMAP greeting: check the port"
                )));
            }
        };
        if account.security == ImapSecurity::Starttls {
            if connection.execute(ImapCommand::new("STARTTLS"), |_| Ok(())).await?.kind
                != StatusKind::Ok
            {
                let reason =
                    format!("{host} does not support STARTTLS, so no password was sent: try TLS");
                return Err(SourceError::Permanent(reason));
            }
            connection = connection.start_tls(account).await?;
        }
        connection.greeting = greeting;
        connection.load_capabilities().await?;
        let secret = match &account.method {
            LoginMethod::ClientCredentials { url, client, scope } => {
                // Each connection requests its own token, because a run may outlast a token.
                match oauth::request_token(url, [client, scope, &account.password]).await {
                    Ok(token) => token.value,
                    Err(TokenError::Transient(text)) => return Err(SourceError::Transient(text)),
                    Err(TokenError::Permanent(text)) => return Err(SourceError::Permanent(text)),
                }
            }
            _ => account.password.clone(),
        };
        let commands = account.login_commands(&secret, |name| connection.has_capability(name))?;
        connection.capabilities.clear();
        for command in commands {
            let end =
                connection.execute(command, |_| Ok(())).await.map_err(|error| match error {
                    SourceError::Transient(reason) => {
                        SourceError::Transient(reason.replace(secret.as_str(), "…"))
                    }
                    other => other,
                })?;
            if end.kind != StatusKind::Ok {
                return Err(account.login_error(&end, &secret));
            }
        }
        connection.load_capabilities().await?;
        Ok(connection)
    }

    /// Creates the connection state again, which discards everything that was received before TLS.
    async fn start_tls(self, account: &ImapAccount) -> Result<Self, SourceError> {
        let pin = account.fingerprint.as_deref();
        let tls = net::start_tls(self.stream, &account.host, pin, account.older_ciphers).await;
        Ok(Self::new(tls.map_err(to_source_error)?.stream))
    }

    fn new(stream: Box<dyn Stream>) -> Self {
        let (buffer, framer, open, capabilities, greeting) = Default::default();
        Self { stream, buffer, framer, sent: 0, open, capabilities, greeting }
    }

    async fn load_capabilities(&mut self) -> Result<(), SourceError> {
        if self.capabilities.is_empty() {
            self.execute(ImapCommand::new("CAPABILITY"), |_| Ok(())).await?;
        }
        Ok(())
    }

    pub(super) fn has_capability(&self, name: &str) -> bool {
        self.capabilities.iter().any(|known| known == name)
    }

    /// Sends a command and waits for its completion.
    pub(super) async fn execute(
        &mut self,
        command: ImapCommand,
        handle: impl FnMut(ImapResponse) -> Result<(), SourceError>,
    ) -> Result<StatusResponse, SourceError> {
        let tag = self.send(command).await?;
        self.wait_for_completion(&tag, handle).await
    }

    /// Sends a command and returns its tag. A multi-line command must be the only command in
    /// progress.
    pub(super) async fn send(&mut self, command: ImapCommand) -> Result<String, SourceError> {
        self.sent += 1;
        let tag = format!("p{}", self.sent);
        self.open.insert(tag.clone(), None);
        for (number, line) in command.lines.iter().enumerate() {
            if number == 0 {
                self.write(&[tag.as_bytes(), b" ", line]).await?;
            } else if self.wait_for_continuation(&tag).await?.is_some() {
                self.write(&[line]).await?;
            } else {
                break;
            }
        }
        if let Some(password) = &command.digest_password
            && let Some(challenge) = self.wait_for_continuation(&tag).await?
        {
            self.write(&[&kerio_digest(&challenge, password)]).await?;
        }
        Ok(tag)
    }

    /// Waits for a continuation request. Returns `None` if the server completes the command
    /// instead.
    async fn wait_for_continuation(
        &mut self,
        tag: &str,
    ) -> Result<Option<bytes::Bytes>, SourceError> {
        while matches!(self.open.get(tag), Some(None)) {
            if let ImapResponse::Continuation(challenge) = self.read_response().await? {
                return Ok(Some(challenge));
            }
        }
        Ok(None)
    }

    /// Passes each response to `handle` until the command completes. If the server is throttling,
    /// this waits for the requested backoff and returns a transient error.
    pub(super) async fn wait_for_completion(
        &mut self,
        tag: &str,
        mut handle: impl FnMut(ImapResponse) -> Result<(), SourceError>,
    ) -> Result<StatusResponse, SourceError> {
        while matches!(self.open.get(tag), Some(None)) {
            match self.read_response().await? {
                // After rejecting a token, the server waits for an empty line before it completes
                // the command.
                ImapResponse::Continuation(_) => self.write(&[]).await?,
                response => handle(response)?,
            }
        }
        let end = self
            .open
            .remove(tag)
            .flatten()
            .ok_or_else(|| connection_lost("a command received no response"))?;
        if let Some(backoff) = end.backoff().filter(|_| end.kind != StatusKind::Ok) {
            sleep(backoff).await;
            return Err(SourceError::Transient(format!(
                "the server reported a temporary failure: {}",
                end.text
            )));
        }
        Ok(end)
    }

    async fn write(&mut self, parts: &[&[u8]]) -> Result<(), SourceError> {
        let mut line = Zeroizing::new(parts.concat());
        line.extend(b"\r\n");
        let written = async {
            self.stream.write_all(&line).await?;
            self.stream.flush().await
        };
        timeout(IO_TIMEOUT, written).await.map_err(connection_lost)?.map_err(connection_lost)
    }

    async fn read_response(&mut self) -> Result<ImapResponse, SourceError> {
        let response = loop {
            if let Some(response) = self.framer.next(&mut self.buffer).map_err(connection_lost)? {
                break response;
            }
            let expected = self.framer.bytes_expected(&self.buffer);
            if self.buffer.capacity() - self.buffer.len() < expected.max(1024) {
                self.buffer.reserve(expected + READ_BUFFER_SIZE);
            }
            let read = timeout(IO_TIMEOUT, self.stream.read_buf(&mut self.buffer)).await;
            if read.map_err(|_| connection_lost("the read timed out"))?.map_err(connection_lost)?
                == 0
            {
                return Err(connection_lost("the server closed it"));
            }
        };
        match &response {
            ImapResponse::StatusResponse(status)
                if status.is_rate_limit() && ends_command(status) =>
            {
                let reason = "the account has exceeded the server's command or bandwidth limits, \
                    which Gmail resets within a day: a later run continues";
                return Err(SourceError::RateLimited(reason.into()));
            }
            ImapResponse::StatusResponse(status) if status.kind == StatusKind::Bye => {
                sleep(status.backoff().unwrap_or_default()).await;
                return Err(connection_lost(&status.text));
            }
            ImapResponse::StatusResponse(status) => {
                if let Some(capabilities) = status.capabilities() {
                    self.capabilities = capabilities;
                }
                if let Some(end) = self.open.get_mut(&status.tag) {
                    *end = Some(status.clone());
                }
            }
            ImapResponse::Data(values) if values.first().is_some_and(|it| it.is("CAPABILITY")) => {
                let names = values.iter().filter_map(|value| value.text());
                self.capabilities = names.map(str::to_ascii_uppercase).collect();
            }
            _ => {}
        }
        Ok(response)
    }
}
