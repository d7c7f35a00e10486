//! Executes commands against the mailbox API. This module has no access to sockets, clocks or
//! passwords.
//!
//! A session sends requests to its [`SessionBackend`] and writes responses to a [`ResponseStream`].
//! Tests substitute an in-memory store and a vector.

mod acl;
mod carry;
mod deeds;
mod fetch;
mod flags;
mod folders;
mod list;
mod marks;
mod messages;
mod mounts;
mod out;
mod query;
mod reply;
mod search;
mod section;
mod select;
mod sort;
mod sync;
#[cfg(test)]
mod tests;
mod view;

use std::future::Future;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory};
use posthouse_store::{Deed, FolderId, MailboxId, PUBLIC_FOLDERS, Request, Response, StoreError};

pub use out::{Closed, Out, Wire};
pub(crate) use reply::Fail;
use reply::Reply;
use view::View;

use crate::{
    capability::{CAPABILITIES, Capabilities},
    codec::{Code, Command, StatusItem, Tagged},
};

/// The mailbox that always exists. Its name is case-insensitive.
const INBOX: &str = "INBOX";

/// The services that a session depends on.
pub trait Port: Send + Sync {
    /// Sends a request to the store.
    fn call(&self, request: Request) -> impl Future<Output = Result<Response, StoreError>> + Send;
    /// Returns the current time, for INTERNALDATE.
    fn now(&self) -> Timestamp;
    /// Sends a request that the session can do without, and waits only briefly for a new leader.
    fn call_briefly(
        &self,
        request: Request,
    ) -> impl Future<Output = Result<Response, StoreError>> + Send {
        self.call(request)
    }
    /// Sends a request that removes messages which were just copied to the named folder of another
    /// mailbox.
    fn call_moved(
        &self,
        request: Request,
        _to: String,
    ) -> impl Future<Output = Result<Response, StoreError>> + Send {
        self.call(request)
    }
    /// Records the client name and version from the ID command.
    fn is_called(&self, _program: String) {}
    /// Returns the directory, which records who shares which folders. Without a directory, nothing
    /// is shared.
    fn directory(&self) -> Option<&Directory> {
        None
    }
    /// Records an action by a member of a shared mailbox.
    fn note(&self, _: MailboxId, _: Deed) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// The arguments of a login attempt.
#[derive(PartialEq)]
pub enum SignOn {
    /// LOGIN.
    Password { user: String, password: String },
    /// AUTHENTICATE.
    Sasl {
        mechanism: String,
        /// The initial response, in base64.
        initial: Option<Vec<u8>>,
    },
}

/// The action that the connection must take after a command.
pub enum Flow {
    /// Read the next command.
    Next,
    /// Perform the TLS handshake.
    StartTls,
    /// Enable compression.
    Compress,
    /// Authenticate the client, call [`ImapSession::set_authenticated`] and send the tagged
    /// response.
    SignOn { tag: String, how: SignOn },
    /// Report changes until the client sends DONE, then send the tagged response.
    Idle { tag: String },
    /// Close the connection.
    Close,
}

/// The information about the server that a session reports to the client.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The URL of this server's source code (AGPL-3.0 §13).
    pub source: String,
    /// The capabilities in the current state.
    pub capabilities: Capabilities,
}

#[derive(Clone, Copy, Debug, Default)]
struct Enabled {
    rev2: bool,
    utf8: bool,
    condstore: bool,
    qresync: bool,
}

/// The protocol state of one IMAP client.
pub struct Session<P> {
    port: P,
    facts: Facts,
    mailbox: Option<MailboxId>,
    /// The user who logged in, if the mailbox belongs to another account.
    acting: Option<AccountId>,
    selected: Option<View>,
    enabled: Enabled,
    compressed: bool,
}

/// The state in which a command is valid (RFC 9051 §3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    Nothing,
    NotSignedOn,
    SignedOn,
    Selected,
}

const fn need(command: &Command) -> Need {
    match command {
        Command::Capability | Command::Noop | Command::Logout | Command::Id(_) => Need::Nothing,
        Command::StartTls | Command::Authenticate { .. } | Command::Login { .. } => {
            Need::NotSignedOn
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
        | Command::Move { .. } => Need::Selected,
        _ => Need::SignedOn,
    }
}

/// Returns whether mailbox updates may precede the tagged response. EXPUNGE must not be sent while
/// the client relies on sequence numbers (RFC 9051 §7.5.1).
const fn may_sync(command: &Command) -> bool {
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

/// Converts a refusal by the store into an error.
fn answered(response: Response) -> Result<Response, Fail> {
    match response {
        Response::Refused(refusal) => Err(refusal.into()),
        response => Ok(response),
    }
}

impl<P: Port> Session<P> {
    /// Creates a session in the not authenticated state.
    pub fn new(port: P, facts: Facts) -> Self {
        let enabled = Enabled::default();
        Self {
            port,
            facts,
            mailbox: None,
            acting: None,
            selected: None,
            enabled,
            compressed: false,
        }
    }

    /// Returns the capabilities, which the connection keeps up to date.
    pub fn capabilities(&mut self) -> &mut Capabilities {
        &mut self.facts.capabilities
    }

    pub fn port(&self) -> &P {
        &self.port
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
    pub fn touch(&mut self) {
        if let Some(view) = &mut self.selected {
            view.dirty = true;
        }
    }

    /// Moves the session to the authenticated state.
    pub fn signed_on(&mut self, mailbox: MailboxId) {
        self.mailbox = Some(mailbox);
        self.facts.capabilities.signed_on = true;
    }

    /// Records that a user other than the owner logged in to this mailbox.
    pub fn acted_by(&mut self, person: AccountId) {
        self.acting = Some(person);
    }

    /// Executes a command and writes its response, unless the returned action leaves the response
    /// to the connection.
    pub async fn run<W: Wire>(&mut self, tagged: Tagged, out: &mut Out<W>) -> Result<Flow, Closed> {
        let Tagged { tag, command } = tagged;
        let sync = may_sync(&command);
        let expunges = matches!(&command, Command::Expunge { .. } | Command::Move { .. });
        let tells_modseq = self.enabled.condstore || matches!(&command, Command::Select(_));
        let mut flow = Flow::Next;
        let done = match self.allowed(&command) {
            Ok(()) => self.perform(&tag, command, out, &mut flow).await,
            Err(fail) => Err(fail),
        };
        if matches!(flow, Flow::SignOn { .. } | Flow::Idle { .. }) && done.is_ok() {
            return Ok(flow);
        }
        // A command that took effect gets OK even if reporting the changes fails, because a client
        // repeats a command after NO.
        let (done, told) = match done {
            Ok(reply) if sync => (Ok(reply), self.sync(out).await),
            other => (other, Ok(())),
        };
        let fail = match done {
            Ok(mut reply) => {
                // The first command that enables CONDSTORE reports the HIGHESTMODSEQ of the
                // selected mailbox (RFC 7162 §3.1).
                if let Some(code) = self.told_up_to()
                    && self.enabled.condstore
                    && !tells_modseq
                {
                    out.writer.untagged(format_args!("OK [{code}] the highest modseq"));
                }
                if expunges && told.is_ok() && self.enabled.qresync {
                    reply.code = reply.code.or(self.told_up_to());
                }
                out.writer.status(&tag, "OK", reply.code.as_deref(), &reply.text);
                told.err().filter(|fail| !self.can_wait(fail))
            }
            Err(fail) => Some(fail),
        };
        if let Some(fail) = fail
            && !fail.answer(&tag, &mut out.writer)?
        {
            flow = Flow::Close;
        }
        Ok(flow)
    }

    /// Returns the HIGHESTMODSEQ code with the modseq up to which all changes have been reported.
    /// The client resynchronises from that value (RFC 7162 §3.2.7, RFC 6851 §4.4).
    fn told_up_to(&self) -> Option<String> {
        self.selected.as_ref().map(|view| format!("HIGHESTMODSEQ {}", view.modseq.max(1)))
    }

    /// Returns whether changes that could not be reported can be reported later, and if so
    /// schedules another attempt.
    fn can_wait(&mut self, fail: &Fail) -> bool {
        let can = !matches!(fail, Fail::Bye(_) | Fail::Closed);
        if can {
            self.touch();
        }
        can
    }

    fn allowed(&mut self, command: &Command) -> Result<(), Fail> {
        let signed_on = self.mailbox.is_some();
        match need(command) {
            Need::NotSignedOn if signed_on => Err(Fail::bad("already signed on")),
            Need::SignedOn | Need::Selected if !signed_on => Err(Fail::bad("sign on first")),
            Need::Selected if self.selected.is_none() => Err(Fail::bad("select a mailbox first")),
            // A user who has lost access to the folder may still close it.
            Need::Selected => match (self.check_rights(), command) {
                (Err(_), Command::Close | Command::Unselect) => Ok(()),
                (checked, _) => checked,
            },
            _ => Ok(()),
        }
    }

    async fn perform<W: Wire>(
        &mut self,
        tag: &str,
        command: Command,
        out: &mut Out<W>,
        flow: &mut Flow,
    ) -> Result<Reply, Fail> {
        match command {
            Command::Capability => {
                let text = self.facts.capabilities.text();
                out.writer.untagged(format_args!("CAPABILITY {text}"));
                Ok(Reply::ok())
            }
            // A polling client must see all changes acknowledged so far, even if their notification
            // has not reached this node yet.
            Command::Noop | Command::Check => {
                self.touch();
                Ok(Reply::ok())
            }
            Command::Logout => {
                out.writer.untagged("BYE good bye");
                *flow = Flow::Close;
                Ok(Reply::ok())
            }
            Command::StartTls if self.facts.capabilities.tls => Err(Fail::bad("already under TLS")),
            Command::StartTls => {
                *flow = Flow::StartTls;
                Ok(Reply::text("begin TLS"))
            }
            Command::Login { .. } if !self.facts.capabilities.tls => {
                Err(Fail::no(Code::PrivacyRequired, "begin TLS first"))
            }
            Command::Login { user, password } => {
                let how = SignOn::Password { user, password };
                *flow = Flow::SignOn { tag: tag.to_owned(), how };
                Ok(Reply::ok())
            }
            Command::Authenticate { mechanism, initial } => {
                let how = SignOn::Sasl { mechanism, initial };
                *flow = Flow::SignOn { tag: tag.to_owned(), how };
                Ok(Reply::ok())
            }
            Command::Idle => {
                *flow = Flow::Idle { tag: tag.to_owned() };
                Ok(Reply::ok())
            }
            Command::Compress if self.compressed => {
                Err(Fail::no(Code::CompressionActive, "already compressed"))
            }
            Command::Compress => {
                self.compressed = true;
                *flow = Flow::Compress;
                Ok(Reply::text("compressed from here on"))
            }
            Command::Enable(names) => self.enable(&names, out).await,
            Command::Id(program) => {
                self.port.is_called(program);
                self.id(out);
                Ok(Reply::ok())
            }
            Command::Namespace => {
                let (shared, public) = (mounts::SHARED, PUBLIC_FOLDERS);
                let others = match self.facts.capabilities.shares {
                    true => format!(r#"(("{shared}/" "/")) (("{public}/" "/"))"#),
                    false => "NIL NIL".to_owned(),
                };
                out.writer.untagged(format_args!(r#"NAMESPACE (("" "/")) {others}"#));
                Ok(Reply::ok())
            }
            command => self.perform_mailbox(tag, command, out).await,
        }
    }

    async fn perform_mailbox<W: Wire>(
        &mut self,
        tag: &str,
        command: Command,
        out: &mut Out<W>,
    ) -> Result<Reply, Fail> {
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
            Command::Thread { uid, how, search } => self.thread(uid, how, &search, out).await,
            Command::Fetch { uid, set, fetch } => self.fetch(uid, &set, fetch, out).await,
            Command::Store { uid, set, store } => self.store(uid, &set, store, out).await,
            Command::Copy { uid, set, mailbox } => self.copy(uid, &set, &mailbox).await,
            Command::Move { uid, set, mailbox } => self.move_to(uid, &set, &mailbox, out).await,
            _ => Err(Fail::bad("not now")),
        }
    }

    async fn enable<W: Wire>(&mut self, names: &[String], out: &mut Out<W>) -> Result<Reply, Fail> {
        let mut done = String::new();
        let known = CAPABILITIES.iter().filter(|spec| spec.can_enable);
        for spec in known.filter(|spec| names.iter().any(|n| spec.name.eq_ignore_ascii_case(n))) {
            match spec.name {
                "IMAP4rev2" => (self.enabled.rev2, self.enabled.utf8) = (true, true),
                "UTF8=ACCEPT" => self.enabled.utf8 = true,
                "QRESYNC" => (self.enabled.qresync, self.enabled.condstore) = (true, true),
                _ => self.enabled.condstore = true,
            }
            done.push(' ');
            done.push_str(spec.name);
        }
        out.writer.utf8 = self.enabled.utf8;
        out.writer.untagged(format_args!("ENABLED{done}"));
        Ok(Reply::ok())
    }

    fn id<W: Wire>(&self, out: &mut Out<W>) {
        let version = env!("CARGO_PKG_VERSION");
        out.writer.text("* ID (\"name\" \"Posthouse\" \"version\" \"").text(version);
        out.writer.text("\" \"support-url\" ");
        out.writer.string(&self.facts.source);
        out.writer.text(")\r\n");
    }

    fn owner(&self) -> Result<MailboxId, Fail> {
        self.mailbox.ok_or(Fail::bad("sign on first"))
    }

    /// Returns the account of the user who logged in.
    fn person(&self) -> Result<AccountId, Fail> {
        Ok(self.acting.unwrap_or(AccountId(self.owner()?.0)))
    }

    fn view(&mut self) -> Result<&mut View, Fail> {
        self.selected.as_mut().ok_or(Fail::bad("select a mailbox first"))
    }

    /// Returns the selected folder and its mailbox, or an error if no folder is selected.
    fn place(&self) -> Result<(MailboxId, FolderId), Fail> {
        self.selected().ok_or(Fail::bad("select a mailbox first"))
    }

    async fn ask(&self, request: Request) -> Result<Response, Fail> {
        answered(self.port.call(request).await?)
    }

    /// Sends a request for which the store may have to read the whole folder. Repeats the request
    /// until it completes or the client disconnects.
    async fn ask_patiently<W: Wire>(
        &self,
        request: &Request,
        out: &mut Out<W>,
    ) -> Result<Response, Fail> {
        loop {
            match self.port.call(request.clone()).await? {
                Response::Refused(refusal) if refusal.is_unfinished() => {}
                response => return Ok(response),
            }
            if out.wire.is_gone().await {
                return Err(Fail::Closed);
            }
            out.writer.untagged("OK still reading the folder");
            out.flush().await?;
        }
    }

    /// Converts a mailbox name to the form that the store uses. Leading, trailing and repeated
    /// delimiters are dropped: a trailing one only declares that child folders may follow
    /// (RFC 9051 §6.3.4), and clients send such names in any command.
    fn name(&self, sent: &str) -> Result<String, Fail> {
        // A non-ASCII name is treated as UTF-8 even if the client has not enabled UTF-8.
        let name = if self.enabled.utf8 || !sent.is_ascii() {
            Some(sent.to_owned())
        } else {
            crate::codec::utf7::decode(sent)
        };
        let malformed = "the mailbox name is malformed: in modified UTF-7, & itself is written &-";
        let name = name.ok_or(Fail::no(Code::Cannot, malformed))?;
        let mut levels: Vec<&str> = name.split('/').filter(|level| !level.is_empty()).collect();
        if let Some(first) = levels.first_mut().filter(|first| first.eq_ignore_ascii_case(INBOX)) {
            *first = INBOX;
        }
        Ok(levels.join("/"))
    }
}
