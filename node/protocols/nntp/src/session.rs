//! Executes commands. The session owns no socket: it writes to a [`ResponseSink`], and returns the
//! commands that need the connection as a [`NextAction`].

mod articles;
mod groups;
#[cfg(test)]
mod tests;

use posthouse_directory::AccountId;
use posthouse_mailbox::{
    MailboxError,
    news::{CrossPosts, NewsService, Newsgroup},
};
use posthouse_mime::utc;
use posthouse_store::Refusal;

use crate::codec::Command;

pub use posthouse_auth::client::ClosedError;

const AUTHENTICATION_REQUIRED: Failure = Failure::Response("480 authentication required");
const HELP: &[&str] = &[
    "ARTICLE AUTHINFO BODY CAPABILITIES DATE GROUP HDR HEAD HELP LAST LIST LISTGROUP MODE",
    "NEWGROUPS NEXT OVER POST QUIT STARTTLS STAT XHDR XOVER XPAT",
];

/// Receives the bytes of responses.
pub trait ResponseSink: Send {
    fn write(&mut self, bytes: &[u8]) -> impl Future<Output = Result<(), ClosedError>> + Send;
}

/// What the connection must do after a command.
pub enum NextAction {
    ReadCommand,
    Close,
    StartTls,
    /// Verify the password, call [`NntpSession::set_user`] and respond.
    Login {
        user: String,
        password: String,
    },
    /// Read an article, post it and respond.
    ReceiveArticle,
}

/// The reason why a command did not succeed.
enum Failure {
    /// The command fails with this status line.
    Response(&'static str),
    Closed,
}

impl From<ClosedError> for Failure {
    fn from(_: ClosedError) -> Self {
        Self::Closed
    }
}

impl From<MailboxError> for Failure {
    fn from(error: MailboxError) -> Self {
        if matches!(error, MailboxError::Refused(Refusal::NoSuchFolder)) {
            return Self::Response("412 the newsgroup has been deleted");
        }
        tracing::warn!(target: "warning", ?error, "an NNTP command failed");
        Self::Response("403 the newsgroups are temporarily unavailable; try again later")
    }
}

/// The state of one client.
pub struct NntpSession<S> {
    pub sink: S,
    pub is_tls: bool,
    /// Whether the access rules allow this client to read without authentication.
    pub allows_anonymous: bool,
    news: NewsService,
    user: Option<AccountId>,
    /// The argument of the preceding AUTHINFO USER.
    login_name: Option<String>,
    group: Option<Newsgroup>,
    current: Option<u32>,
    /// The cache for Xref fields, which lasts until the group or the user changes.
    cross_posts: CrossPosts,
    /// Whether a multi-line response has begun, so that an error can no longer be reported.
    is_in_block: bool,
}

impl<S: ResponseSink> NntpSession<S> {
    pub fn new(sink: S, news: NewsService) -> Self {
        Self {
            sink,
            is_tls: false,
            allows_anonymous: false,
            news,
            user: None,
            login_name: None,
            group: None,
            current: None,
            cross_posts: CrossPosts::default(),
            is_in_block: false,
        }
    }

    pub fn set_user(&mut self, user: AccountId) {
        self.cross_posts = CrossPosts::default();
        self.user = Some(user);
    }

    /// Returns whether the client has authenticated or is reading a group anonymously.
    pub fn is_established(&self) -> bool {
        self.user.is_some() || self.group.is_some()
    }

    /// Executes a command. `now` is the time in seconds since the Unix epoch.
    pub async fn run(&mut self, command: Command, now: u64) -> Result<NextAction, ClosedError> {
        match self.execute(command, now).await {
            Ok(action) => Ok(action),
            Err(Failure::Response(line)) if !self.is_in_block => {
                self.status(line).await.map(|()| NextAction::ReadCommand)
            }
            Err(_) => Err(ClosedError),
        }
    }

    async fn execute(&mut self, command: Command, now: u64) -> Result<NextAction, Failure> {
        match command {
            Command::StartTls => return self.start_tls().await,
            Command::User(name) => self.begin_login(name).await?,
            Command::Password(password) => return self.continue_login(password),
            Command::Post if self.user.is_none() => return Err(AUTHENTICATION_REQUIRED),
            Command::Post => {
                self.status("340 send the article, and end it with a line that is a dot").await?;
                return Ok(NextAction::ReceiveArticle);
            }
            Command::Quit => {
                self.status("205 closing the connection").await?;
                return Ok(NextAction::Close);
            }
            Command::Capabilities => self.block("101 capabilities", &self.capabilities()).await?,
            Command::ModeReader => self.status("200 posting allowed").await?,
            Command::Help => self.block("100 supported commands", HELP).await?,
            Command::Date => {
                let time = utc::format(now, "%Y%m%d%H%M%S").unwrap_or_default();
                self.status(&format!("111 {time}")).await?;
            }
            Command::OverviewFormat => self.block("215 fields", &articles::OVERVIEW_FORMAT).await?,
            Command::ListHeaders => self.block("215 fields", &[":", ":bytes", ":lines"]).await?,
            Command::List(kind) => self.list(&kind).await?,
            Command::Group(name) => self.select_group(Some(&name), None).await?,
            Command::ListGroup(name, range) => {
                self.select_group(name.as_deref(), Some(range)).await?
            }
            Command::Next => self.step(true).await?,
            Command::Last => self.step(false).await?,
            Command::Article(part, selection) => self.send_article(part, &selection).await?,
            Command::Over(selection) => self.send_overview(&selection).await?,
            Command::Header(query) => self.send_headers(&query).await?,
        }
        Ok(NextAction::ReadCommand)
    }

    fn capabilities(&self) -> Vec<&'static str> {
        let list = "LIST ACTIVE NEWSGROUPS OVERVIEW.FMT HEADERS";
        let always = ["VERSION 2", "READER", "HDR", "OVER MSGID", "XPAT", list];
        let by_state: &[&str] = match (self.user, self.is_tls) {
            (Some(_), _) => &["POST"],
            (None, true) => &["AUTHINFO USER"],
            (None, false) => &["AUTHINFO", "STARTTLS"],
        };
        [&always, by_state].concat()
    }

    async fn start_tls(&mut self) -> Result<NextAction, Failure> {
        if self.is_tls {
            return Err(Failure::Response("502 TLS is already active"));
        }
        // Nothing that was received in plaintext may outlast the handshake (RFC 4642 §2.2.2).
        (self.group, self.current) = (None, None);
        self.status("382 begin the TLS handshake").await?;
        Ok(NextAction::StartTls)
    }

    fn check_may_log_in(&self) -> Result<(), Failure> {
        match (self.user, self.is_tls) {
            (Some(_), _) => Err(Failure::Response("502 already authenticated")),
            (None, false) => Err(Failure::Response("483 use STARTTLS or implicit TLS to log in")),
            (None, true) => Ok(()),
        }
    }

    async fn begin_login(&mut self, name: String) -> Result<(), Failure> {
        self.check_may_log_in()?;
        self.login_name = Some(name);
        Ok(self.status("381 password required").await?)
    }

    fn continue_login(&mut self, password: String) -> Result<NextAction, Failure> {
        self.check_may_log_in()?;
        let user =
            self.login_name.take().ok_or(Failure::Response("482 send AUTHINFO USER first"))?;
        Ok(NextAction::Login { user, password })
    }

    /// Sends a status line. It may quote the client's text, so it is reduced to one short line.
    pub async fn status(&mut self, text: &str) -> Result<(), ClosedError> {
        let mut line = text.replace(char::is_control, " ");
        while line.len() > 510 {
            line.pop();
        }
        self.sink.write(format!("{line}\r\n").as_bytes()).await
    }

    async fn begin_block(&mut self, status: &str) -> Result<(), ClosedError> {
        self.is_in_block = true;
        self.status(status).await
    }

    /// Sends lines that end with CRLF, with dot-stuffing (RFC 3977 §3.1.1).
    async fn block_text(&mut self, text: &[u8]) -> Result<(), ClosedError> {
        self.sink.write(&posthouse_smtp_proto::dot_stuff(text)).await
    }

    async fn block_line(&mut self, line: &str) -> Result<(), ClosedError> {
        self.block_text(format!("{line}\r\n").as_bytes()).await
    }

    async fn end_block(&mut self) -> Result<(), ClosedError> {
        self.is_in_block = false;
        self.sink.write(b".\r\n").await
    }

    async fn block(
        &mut self,
        status: &str,
        lines: &[impl AsRef<str> + Sync],
    ) -> Result<(), ClosedError> {
        self.begin_block(status).await?;
        for line in lines {
            self.block_line(line.as_ref()).await?;
        }
        self.end_block().await
    }
}
