//! The IMAP connection, which sends commands and reads responses with timeouts.

use std::{collections::HashMap, time::Duration};

use bytes::BytesMut;
use posthouse_remote_storage::{
    Fault,
    net::{self, Stream},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{sleep, timeout},
};
use zeroize::Zeroizing;

use super::{
    Account, Proof, Security,
    codec::{Answer, Command, Framer, Status, Verdict, digest},
    token,
};
use crate::Trouble;

/// How long the server may be unresponsive. It may have to read a large folder first.
const SILENCE: Duration = Duration::from_secs(300);
/// The timeout for connecting, the greeting and login together.
const BEGINNING: Duration = Duration::from_secs(90);
/// The buffer space that is reserved for one read.
const ROOM: usize = 256 << 10;

pub(super) struct Line {
    stream: Box<dyn Stream>,
    buffer: BytesMut,
    framer: Framer,
    sent: u64,
    /// The commands in progress by tag, each with its completion response once that has arrived.
    open: HashMap<String, Option<Status>>,
    capabilities: Vec<String>,
    pub greeting: String,
}

pub(super) fn trouble(error: posthouse_remote_storage::Error) -> Trouble {
    match error.fault {
        Fault::Away => Trouble::Passing(error.to_string()),
        _ => Trouble::Lasting(error.to_string()),
    }
}

fn dropped(why: impl std::fmt::Display) -> Trouble {
    Trouble::Passing(format!("the line to the server has dropped: {why}"))
}

impl Line {
    /// Connects, sets up TLS as the account specifies, and authenticates.
    pub(super) async fn open(account: &Account) -> Result<Self, Trouble> {
        let (host, port) = (&account.host, account.port);
        let late = format!("{host} does not answer as IMAP at port {port}: check port and TLS");
        timeout(BEGINNING, Self::begin(account)).await.map_err(|_| Trouble::Passing(late))?
    }

    async fn begin(account: &Account) -> Result<Self, Trouble> {
        let (host, pin) = (account.host.as_str(), account.fingerprint.as_deref());
        let mut line = Self::on(Box::new(net::connect(host, account.port).await.map_err(trouble)?));
        if account.security == Security::Tls {
            line = Self::on(Box::new(net::secure(line.stream, host, pin).await.map_err(trouble)?));
        }
        // PREAUTH is rejected, because it would leave the owner of the mailbox unknown.
        let greeting = match line.answer().await? {
            Answer::Status(status) if status.verdict == Verdict::Ok => status.text,
            _ => {
                return Err(Trouble::Lasting(format!(
                    "{host} does not greet as IMAP: check the port"
                )));
            }
        };
        if account.security == Security::Starttls {
            if line.ask(Command::new("STARTTLS"), |_| Ok(())).await?.verdict != Verdict::Ok {
                let why = format!("{host} has no STARTTLS, so no password was sent: try TLS");
                return Err(Trouble::Lasting(why));
            }
            // Everything that was received in clear text is discarded.
            line = Self::on(Box::new(net::secure(line.stream, host, pin).await.map_err(trouble)?));
        }
        line.greeting = greeting;
        line.learn().await?;
        let secret = match &account.proof {
            Proof::Application { url, client, scope } => {
                token::get(url, [client, scope, &account.password]).await?
            }
            _ => account.password.clone(),
        };
        let commands = account.commands(&secret, |name| line.can(name))?;
        line.capabilities.clear();
        for command in commands {
            let end = line.ask(command, |_| Ok(())).await.map_err(|trouble| match trouble {
                Trouble::Passing(why) => Trouble::Passing(why.replace(secret.as_str(), "…")),
                other => other,
            })?;
            if end.verdict != Verdict::Ok {
                return Err(account.refused(&end, &secret));
            }
        }
        line.learn().await?;
        Ok(line)
    }

    fn on(stream: Box<dyn Stream>) -> Self {
        let (buffer, framer, open, capabilities, greeting) = Default::default();
        Self { stream, buffer, framer, sent: 0, open, capabilities, greeting }
    }

    async fn learn(&mut self) -> Result<(), Trouble> {
        if self.capabilities.is_empty() {
            self.ask(Command::new("CAPABILITY"), |_| Ok(())).await?;
        }
        Ok(())
    }

    pub(super) fn can(&self, name: &str) -> bool {
        self.capabilities.iter().any(|known| known == name)
    }

    /// Sends a command and waits for its completion.
    pub(super) async fn ask(
        &mut self,
        command: Command,
        take: impl FnMut(Answer) -> Result<(), Trouble>,
    ) -> Result<Status, Trouble> {
        let tag = self.send(command).await?;
        self.until(&tag, take).await
    }

    /// Sends a command and returns its tag. A multi-line command must be the only command in
    /// progress.
    pub(super) async fn send(&mut self, command: Command) -> Result<String, Trouble> {
        self.sent += 1;
        let tag = format!("p{}", self.sent);
        self.open.insert(tag.clone(), None);
        for (number, line) in command.lines.iter().enumerate() {
            if number == 0 {
                self.write(&[tag.as_bytes(), b" ", line]).await?;
            } else if self.more(&tag).await?.is_some() {
                self.write(&[line]).await?;
            } else {
                break;
            }
        }
        if let Some(password) = &command.digest_of
            && let Some(challenge) = self.more(&tag).await?
        {
            self.write(&[&digest(&challenge, password)]).await?;
        }
        Ok(tag)
    }

    /// Waits for a continuation request. Returns `None` if the server completes the command
    /// instead.
    async fn more(&mut self, tag: &str) -> Result<Option<bytes::Bytes>, Trouble> {
        while matches!(self.open.get(tag), Some(None)) {
            if let Answer::More(challenge) = self.answer().await? {
                return Ok(Some(challenge));
            }
        }
        Ok(None)
    }

    /// Passes each response to `handle` until the command completes. If the server is throttling,
    /// this waits for the requested backoff and returns a transient error.
    pub(super) async fn until(
        &mut self,
        tag: &str,
        mut take: impl FnMut(Answer) -> Result<(), Trouble>,
    ) -> Result<Status, Trouble> {
        while matches!(self.open.get(tag), Some(None)) {
            match self.answer().await? {
                // After rejecting a token, the server waits for an empty line before it completes
                // the command.
                Answer::More(_) => self.write(&[]).await?,
                answer => take(answer)?,
            }
        }
        let end = self.open.remove(tag).flatten().ok_or_else(|| dropped("an answer is missing"))?;
        if let Some(pause) = end.pause().filter(|_| end.verdict != Verdict::Ok) {
            sleep(pause).await;
            return Err(Trouble::Passing(format!("the server refuses for now: {}", end.text)));
        }
        Ok(end)
    }

    async fn write(&mut self, parts: &[&[u8]]) -> Result<(), Trouble> {
        let mut line = Zeroizing::new(parts.concat());
        line.extend(b"\r\n");
        let written = async {
            self.stream.write_all(&line).await?;
            self.stream.flush().await
        };
        timeout(SILENCE, written).await.map_err(dropped)?.map_err(dropped)
    }

    async fn answer(&mut self) -> Result<Answer, Trouble> {
        let answer = loop {
            if let Some(answer) = self.framer.next(&mut self.buffer).map_err(dropped)? {
                break answer;
            }
            let awaited = self.framer.awaited(&self.buffer);
            if self.buffer.capacity() - self.buffer.len() < awaited.max(1024) {
                self.buffer.reserve(awaited + ROOM);
            }
            let read = timeout(SILENCE, self.stream.read_buf(&mut self.buffer)).await;
            if read.map_err(|_| dropped("it is silent"))?.map_err(dropped)? == 0 {
                return Err(dropped("the server has closed it"));
            }
        };
        match &answer {
            Answer::Status(status) if status.verdict == Verdict::Bye => {
                sleep(status.pause().unwrap_or_default()).await;
                return Err(dropped(&status.text));
            }
            Answer::Status(status) => {
                if let Some(capabilities) = status.capabilities() {
                    self.capabilities = capabilities;
                }
                if let Some(end) = self.open.get_mut(&status.tag) {
                    *end = Some(status.clone());
                }
            }
            Answer::Data(values) if values.first().is_some_and(|it| it.is("CAPABILITY")) => {
                let names = values.iter().filter_map(|value| value.text());
                self.capabilities = names.map(str::to_ascii_uppercase).collect();
            }
            _ => {}
        }
        Ok(answer)
    }
}
