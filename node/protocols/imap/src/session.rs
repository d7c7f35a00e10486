//! Executes commands against the mailbox API. This module has no access to sockets, clocks or
//! passwords.
//!
//! A session sends requests to its [`SessionBackend`] and writes responses to a [`ResponseStream`].
//! Tests substitute an in-memory store and a vector.

mod acl;
mod append;
mod condstore_qresync;
mod copy_move;
mod expunge;
mod fetch;
mod fetch_content;
mod fetch_flags;
mod fetch_values;
mod flags;
mod folders;
mod list;
mod namespaces;
mod output;
mod query;
mod quota;
mod reply;
mod search;
mod section;
mod select;
mod sort;
mod status;
mod store;
mod sync;
#[cfg(test)]
mod tests;
mod thread;
mod view;

use std::{future::Future, sync::Arc};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Directory};
use posthouse_mailbox::{FolderCache, MailboxView, MailboxWriter, hides_private_mail};
use posthouse_store::{
    CallError, CallResult, Folder, FolderId, MailboxClient, MailboxId, StoreTransport,
};

pub use output::{ResponseOutput, ResponseStream};
pub use posthouse_auth::client::{ClosedError, LoginRequest};
pub(crate) use reply::CommandError;
use reply::OkResponse;
use view::FolderView;

use crate::{
    capability::{CAPABILITIES, Capabilities},
    codec::{Command, ResponseCode, TaggedCommand},
};

/// The mailbox that always exists. Its name is case-insensitive.
const INBOX: &str = "INBOX";

/// The services that a session depends on. The session reads through the [`StoreTransport`].
pub trait SessionBackend: StoreTransport + Send + Sized {
    /// Returns the writer through which the authenticated user changes a mailbox.
    fn writer<'a>(&'a self, view: &'a MailboxView) -> MailboxWriter<'a>;
    /// Returns the current time, for INTERNALDATE.
    fn now(&self) -> Timestamp;
    /// Lists the folders of another mailbox. The session can do without them, so if the store has
    /// no leader, this waits only briefly for a new one.
    fn shared_folders(
        &self,
        mailbox: MailboxId,
    ) -> impl Future<Output = CallResult<Vec<Folder>>> + Send {
        MailboxClient::new(self, mailbox).folders()
    }
    /// Returns the source of shared folders while their store is unreachable.
    fn folder_cache(&self) -> Option<&FolderCache> {
        None
    }
    /// Records the client name and version from the ID command.
    fn set_client_id(&self, _client_id: String) {}
    /// Returns the directory, which records who shares which folders. Without a directory, nothing
    /// is shared.
    fn directory(&self) -> Option<&Directory> {
        None
    }
    /// Returns the account that owns a mailbox.
    fn owner_of(&self, mailbox: MailboxId) -> Option<Arc<Account>> {
        self.directory()?.account(AccountId(mailbox.0))
    }
}

/// The action that the connection must take after a command.
pub enum NextAction {
    /// Read the next command.
    ReadCommand,
    /// Perform the TLS handshake.
    StartTls,
    /// Enable compression.
    Compress,
    /// Authenticate the client, call [`ImapSession::set_authenticated`] and send the tagged
    /// response.
    Login { tag: String, request: LoginRequest },
    /// Report changes until the client sends DONE, then send the tagged response.
    Idle { tag: String },
    /// Close the connection.
    Close,
}

/// The information about the server that a session reports to the client.
#[derive(Clone, Debug, Default)]
pub struct ServerInfo {
    /// The URL of this server's source code (AGPL-3.0 §13).
    pub source_url: String,
    /// The capabilities in the current state.
    pub capabilities: Capabilities,
}

#[derive(Clone, Copy, Debug, Default)]
struct EnabledExtensions {
    rev2: bool,
    utf8: bool,
    condstore: bool,
    qresync: bool,
}

/// The protocol state of one IMAP client.
pub struct ImapSession<P> {
    backend: P,
    server_info: ServerInfo,
    mailbox: Option<MailboxId>,
    selected: Option<FolderView>,
    enabled: EnabledExtensions,
    compressed: bool,
}

/// The state in which a command is valid (RFC 9051 §3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequiredState {
    Any,
    NotAuthenticated,
    Authenticated,
    Selected,
}

const fn required_state(command: &Command) -> RequiredState {
    match command {
        Command::Capability | Command::Noop | Command::Logout | Command::Id(_) => {
            RequiredState::Any
        }
        Command::StartTls | Command::Authenticate { .. } | Command::Login { .. } => {
            RequiredState::NotAuthenticated
        }
        Command::Check
        | Command::Close
        | Command::Unselect
        | Command::Expunge { .. }
        | Command::Search { .. }
        | Command::Sort { .. }
        | Command::Thread { .. }
        | Command::Fetch { .. }
        | Command::Store { .. }
        | Command::Copy { .. }
        | Command::Move { .. } => RequiredState::Selected,
        _ => RequiredState::Authenticated,
    }
}

/// Returns whether mailbox updates may precede the tagged response. EXPUNGE must not be sent while
/// the client relies on sequence numbers (RFC 9051 §7.5.1).
const fn allows_updates(command: &Command) -> bool {
    !matches!(
        command,
        Command::Fetch { uid: false, .. }
            | Command::Store { uid: false, .. }
            | Command::Search { uid: false, .. }
            | Command::Sort { uid: false, .. }
            | Command::Thread { uid: false, .. }
            | Command::Idle
            | Command::Logout
    )
}

/// Makes a call for which the store may have to read the whole folder. Repeats the call until it
/// completes or the client disconnects, which is the outer error.
async fn call_until_complete<T, F: Future<Output = CallResult<T>>, W: ResponseStream>(
    call: impl Fn() -> F,
    out: &mut ResponseOutput<W>,
) -> Result<CallResult<T>, CommandError> {
    loop {
        match call().await {
            Err(CallError::Refused(refusal)) if refusal.is_unfinished() => {}
            result => return Ok(result),
        }
        if out.stream.is_disconnected().await {
            return Err(CommandError::Closed);
        }
        out.writer.untagged("OK still reading the folder");
        out.flush().await?;
    }
}

impl<P: SessionBackend> ImapSession<P> {
    /// Creates a session in the not authenticated state.
    pub fn new(backend: P, server_info: ServerInfo) -> Self {
        let enabled = EnabledExtensions::default();
        Self { backend, server_info, mailbox: None, selected: None, enabled, compressed: false }
    }

    /// Returns the capabilities, which the connection keeps up to date.
    pub fn capabilities(&mut self) -> &mut Capabilities {
        &mut self.server_info.capabilities
    }

    pub fn backend(&self) -> &P {
        &self.backend
    }

    /// Returns the mailbox that the client is logged in to, if any.
    pub fn mailbox(&self) -> Option<MailboxId> {
        self.mailbox
    }

    /// Returns the selected folder and the mailbox that contains it.
    pub fn selected(&self) -> Option<(MailboxId, FolderId)> {
        self.selected.as_ref().map(|view| (view.mailbox, view.folder.id))
    }

    /// Notes that the selected folder may have changed.
    pub fn mark_dirty(&mut self) {
        if let Some(view) = &mut self.selected {
            view.dirty = true;
        }
    }

    /// Moves the session to the authenticated state.
    pub fn set_authenticated(&mut self, mailbox: MailboxId) {
        self.mailbox = Some(mailbox);
        self.server_info.capabilities.authenticated = true;
    }

    /// Executes a command and writes its response, unless the returned action leaves the response
    /// to the connection.
    pub async fn run<W: ResponseStream>(
        &mut self,
        tagged: TaggedCommand,
        out: &mut ResponseOutput<W>,
    ) -> Result<NextAction, ClosedError> {
        let TaggedCommand { tag, command } = tagged;
        let sync = allows_updates(&command);
        let expunges = matches!(&command, Command::Expunge { .. } | Command::Move { .. });
        let reports_modseq = self.enabled.condstore || matches!(&command, Command::Select(_));
        let mut action = NextAction::ReadCommand;
        let result = match self.check_state(&command) {
            Ok(()) => self.execute(&tag, command, out, &mut action).await,
            Err(error) => Err(error),
        };
        if matches!(action, NextAction::Login { .. } | NextAction::Idle { .. }) && result.is_ok() {
            return Ok(action);
        }
        // A command that took effect gets OK even if reporting the changes fails, because a client
        // repeats a command after NO.
        let (result, sync_result) = match result {
            Ok(reply) if sync => (Ok(reply), self.sync(out).await),
            other => (other, Ok(())),
        };
        let error = match result {
            Ok(mut reply) => {
                // The first command that enables CONDSTORE reports the HIGHESTMODSEQ of the
                // selected mailbox (RFC 7162 §3.1).
                if let Some(code) = self.highest_modseq_code()
                    && self.enabled.condstore
                    && !reports_modseq
                {
                    out.writer.untagged(format_args!("OK [{code}] highest modseq"));
                }
                if expunges && sync_result.is_ok() && self.enabled.qresync {
                    reply.code = reply.code.or(self.highest_modseq_code());
                }
                out.writer.status(&tag, "OK", reply.code.as_deref(), &reply.text);
                sync_result.err().filter(|error| !self.try_defer_sync(error))
            }
            Err(error) => Some(error),
        };
        if let Some(error) = error
            && !error.write_response(&tag, &mut out.writer)?
        {
            action = NextAction::Close;
        }
        Ok(action)
    }

    /// Handles a failure to report mailbox changes to the client. Returns whether the session can
    /// continue, and if so schedules another attempt to report them.
    fn try_defer_sync(&mut self, error: &CommandError) -> bool {
        let is_recoverable = !matches!(error, CommandError::Bye(_) | CommandError::Closed);
        if is_recoverable {
            self.mark_dirty();
        }
        is_recoverable
    }

    fn check_state(&mut self, command: &Command) -> Result<(), CommandError> {
        let authenticated = self.mailbox.is_some();
        match required_state(command) {
            RequiredState::NotAuthenticated if authenticated => {
                Err(CommandError::bad("already logged in"))
            }
            RequiredState::Authenticated | RequiredState::Selected if !authenticated => {
                Err(CommandError::bad("log in first"))
            }
            RequiredState::Selected if self.selected.is_none() => {
                Err(CommandError::bad("select a mailbox first"))
            }
            // A user who has lost access to the folder may still close it.
            RequiredState::Selected => match (self.check_rights(), command) {
                (Err(_), Command::Close | Command::Unselect) => Ok(()),
                (checked, _) => checked,
            },
            _ => Ok(()),
        }
    }

    async fn execute<W: ResponseStream>(
        &mut self,
        tag: &str,
        command: Command,
        out: &mut ResponseOutput<W>,
        action: &mut NextAction,
    ) -> Result<OkResponse, CommandError> {
        match command {
            Command::Capability => {
                let text = self.server_info.capabilities.text();
                out.writer.untagged(format_args!("CAPABILITY {text}"));
                Ok(OkResponse::ok())
            }
            // A polling client must see all changes acknowledged so far, even if their notification
            // has not reached this node yet.
            Command::Noop | Command::Check => {
                self.mark_dirty();
                Ok(OkResponse::ok())
            }
            Command::Logout => {
                out.writer.untagged("BYE logging out");
                *action = NextAction::Close;
                Ok(OkResponse::ok())
            }
            Command::StartTls if self.server_info.capabilities.tls => {
                Err(CommandError::bad("TLS is already active"))
            }
            Command::StartTls => {
                *action = NextAction::StartTls;
                Ok(OkResponse::text("begin TLS negotiation now"))
            }
            Command::Login { .. } if !self.server_info.capabilities.tls => Err(CommandError::no(
                ResponseCode::PrivacyRequired,
                "TLS required: use STARTTLS first",
            )),
            Command::Login { user, password } => {
                let request = LoginRequest::Password { user, password };
                *action = NextAction::Login { tag: tag.to_owned(), request };
                Ok(OkResponse::ok())
            }
            Command::Authenticate { mechanism, initial } => {
                let request = LoginRequest::Sasl { mechanism, initial };
                *action = NextAction::Login { tag: tag.to_owned(), request };
                Ok(OkResponse::ok())
            }
            Command::Idle => {
                *action = NextAction::Idle { tag: tag.to_owned() };
                Ok(OkResponse::ok())
            }
            Command::Compress if self.compressed => Err(CommandError::no(
                ResponseCode::CompressionActive,
                "compression is already active",
            )),
            Command::Compress => {
                self.compressed = true;
                *action = NextAction::Compress;
                Ok(OkResponse::text("compression active"))
            }
            Command::Enable(names) => self.enable(&names, out).await,
            Command::Id(client_id) => {
                self.backend.set_client_id(client_id);
                self.write_id(out);
                Ok(OkResponse::ok())
            }
            Command::Namespace => {
                self.write_namespaces(out);
                Ok(OkResponse::ok())
            }
            command => self.execute_mailbox_command(tag, command, out).await,
        }
    }

    async fn execute_mailbox_command<W: ResponseStream>(
        &mut self,
        tag: &str,
        command: Command,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        // Large futures of rare commands are boxed, because every connection reserves memory for
        // the largest future here.
        match command {
            Command::Select(select) => self.select(select, out).await,
            Command::Create { mailbox, purpose } => Box::pin(self.create(&mailbox, purpose)).await,
            Command::Delete { mailbox } => Box::pin(self.delete(&mailbox)).await,
            Command::Rename { from, to } => Box::pin(self.rename(&from, &to)).await,
            Command::Subscribe { mailbox } => self.subscribe(&mailbox, true).await,
            Command::Unsubscribe { mailbox } => self.subscribe(&mailbox, false).await,
            Command::List(list) => self.list(list, out).await,
            Command::Lsub { reference, pattern } => self.lsub(&reference, &pattern, out).await,
            Command::Status { mailbox, items } => self.status(&mailbox, &items, out).await,
            Command::Acl { mailbox, acl } => Box::pin(self.acl(&mailbox, acl, out)).await,
            Command::GetQuota { root } => self.quota(&root, out).await,
            Command::GetQuotaRoot { mailbox } => self.quota_root(&mailbox, out).await,
            Command::Append { mailbox, flags, date, message } => {
                self.append(&mailbox, &flags, date, message).await
            }
            Command::Close => self.close(true).await,
            Command::Unselect => self.close(false).await,
            Command::Expunge { uids } => self.expunge(uids.as_ref()).await,
            Command::Search { uid, search } => self.search(tag, uid, search, out).await,
            Command::Sort { uid, keys, search } => self.sort(tag, uid, keys, search, out).await,
            Command::Thread { uid, algorithm, search } => {
                self.thread(uid, algorithm, &search, out).await
            }
            Command::Fetch { uid, set, fetch } => self.fetch(uid, &set, fetch, out).await,
            Command::Store { uid, set, store } => self.store(uid, &set, store, out).await,
            Command::Copy { uid, set, mailbox } => self.copy(uid, &set, &mailbox).await,
            Command::Move { uid, set, mailbox } => self.move_to(uid, &set, &mailbox, out).await,
            _ => Err(CommandError::bad("command not valid in this state")),
        }
    }

    async fn enable<W: ResponseStream>(
        &mut self,
        names: &[String],
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        let mut enabled_names = String::new();
        let known = CAPABILITIES.iter().filter(|spec| spec.can_enable);
        for spec in known.filter(|spec| names.iter().any(|n| spec.name.eq_ignore_ascii_case(n))) {
            match spec.name {
                "IMAP4rev2" => (self.enabled.rev2, self.enabled.utf8) = (true, true),
                "UTF8=ACCEPT" => self.enabled.utf8 = true,
                "QRESYNC" => (self.enabled.qresync, self.enabled.condstore) = (true, true),
                _ => self.enabled.condstore = true,
            }
            enabled_names.push(' ');
            enabled_names.push_str(spec.name);
        }
        out.writer.utf8 = self.enabled.utf8;
        out.writer.untagged(format_args!("ENABLED{enabled_names}"));
        Ok(OkResponse::ok())
    }

    fn write_id<W: ResponseStream>(&self, out: &mut ResponseOutput<W>) {
        let version = env!("CARGO_PKG_VERSION");
        out.writer.text("* ID (\"name\" \"Posthouse\" \"version\" \"").text(version);
        out.writer.text("\" \"support-url\" ");
        out.writer.string(&self.server_info.source_url);
        out.writer.text(")\r\n");
    }

    fn own_mailbox(&self) -> Result<MailboxId, CommandError> {
        self.mailbox.ok_or(CommandError::bad("log in first"))
    }

    fn view(&mut self) -> Result<&mut FolderView, CommandError> {
        self.selected.as_mut().ok_or(CommandError::bad("select a mailbox first"))
    }

    /// Returns the selected folder and its mailbox, or an error if no folder is selected.
    fn require_selected(&self) -> Result<(MailboxId, FolderId), CommandError> {
        self.selected().ok_or(CommandError::bad("select a mailbox first"))
    }

    /// Returns a client that omits the private messages that the user may not see.
    pub(crate) fn client(&self, mailbox: MailboxId) -> MailboxClient<'_> {
        MailboxClient::new(&self.backend, mailbox).hiding_private(self.hides_private(mailbox))
    }

    fn hides_private(&self, mailbox: MailboxId) -> bool {
        let known = self.backend.directory().zip(self.mailbox);
        known.is_some_and(|(directory, own)| {
            hides_private_mail(directory, AccountId(own.0), mailbox)
        })
    }

    /// Converts a mailbox name to the form that the store uses. Leading, trailing and repeated
    /// delimiters are dropped: a trailing one only declares that child folders may follow
    /// (RFC 9051 §6.3.4), and clients send such names in any command.
    fn decode_mailbox_name(&self, raw_name: &str) -> Result<String, CommandError> {
        // A non-ASCII name is treated as UTF-8 even if the client has not enabled UTF-8.
        let name = if self.enabled.utf8 || !raw_name.is_ascii() {
            Some(raw_name.to_owned())
        } else {
            crate::codec::utf7::decode(raw_name)
        };
        let malformed = "the mailbox name is not valid modified UTF-7 (write & as &-)";
        let name = name.ok_or(CommandError::no(ResponseCode::Cannot, malformed))?;
        let mut levels: Vec<&str> = name.split('/').filter(|level| !level.is_empty()).collect();
        if let Some(first) = levels.first_mut().filter(|first| first.eq_ignore_ascii_case(INBOX)) {
            *first = INBOX;
        }
        Ok(levels.join("/"))
    }
}
