//! The input and the result of a Sieve script, and the rules by which its actions are combined.

use posthouse_mime::Header;
use posthouse_smtp_proto::Address;

use super::{FileIntoTarget, SieveScript, vacation::Vacation};

/// Maximum number of addresses to which a script may redirect one message.
const MAX_REDIRECTS: usize = 5;
/// Maximum number of `Received` fields of a message that is redirected or answered. Cloud services
/// add many, and mail loops are detected by other means.
const MAX_HOPS: usize = 100;
/// Maximum lifetime of a [`DuplicateId`].
const MAX_TRACKING_SECONDS: u64 = 365 * 24 * 3600;

/// A message and its delivery context, on which a script runs.
#[derive(Clone, Copy, Debug, Default)]
pub struct SieveInput<'a> {
    /// The message as it is stored.
    pub message: &'a [u8],
    /// The envelope sender.
    pub sender: &'a str,
    /// The address of the RCPT command, before aliases were expanded.
    pub recipient: &'a str,
    /// The DSN parameter ENVID.
    pub envelope_id: Option<&'a str>,
    /// The DSN parameter RET=FULL was given.
    pub return_full: bool,
    /// The primary address of the mailbox owner.
    pub owner: &'a str,
    /// The display name of the mailbox owner.
    pub owner_name: &'a str,
    /// The host name of this node.
    pub host: &'a str,
    /// The current time, in seconds since the Unix epoch.
    pub now: u64,
    /// The present offset of the owner's time zone from UTC, in seconds.
    pub utc_offset: i32,
    /// The number from which the Message-ID of an automatic reply is formed.
    pub reply_id: u128,
    /// The message was classified as spam.
    pub is_junk: bool,
    /// An authenticated user of the owner's organisation submitted the message.
    pub is_internal: bool,
    /// The message waited at a provider for so long that it gets no automatic reply.
    pub is_old: bool,
    /// The owner's addresses at the provider from which the message was collected. They make it
    /// personal mail (RFC 5230 §4.5), but the owner cannot send from them.
    pub provider_addresses: &'a [String],
}

/// Answers the queries that a running script makes.
pub trait SieveHost {
    /// Returns whether a folder with this name exists.
    fn has_folder(&self, name: &str) -> bool;
    /// Returns whether the named folder, or else any folder, has this special-use attribute.
    fn has_special_use(&self, folder: Option<&str>, attribute: &str) -> bool;
    /// Returns whether this id was recorded earlier from [`SieveResult::duplicate_ids`].
    fn is_duplicate(&self, id: &str) -> bool;
    /// Returns whether this address or alias delivers to the mailbox owner alone.
    fn is_own_address(&self, address: &str) -> bool;
    /// Returns whether the script may use this address as the author of a reply.
    fn may_send_as(&self, address: &str) -> bool;
    /// Returns whether mail to this address leaves the local domains.
    fn is_external(&self, address: &str) -> bool;
    /// Returns a script to include: the administrator's if `global` is true, and otherwise the
    /// owner's.
    fn script(&self, name: &str, global: bool) -> Option<SieveScript>;
}

/// An action that a script requests. Flags are in IMAP syntax.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SieveAction {
    /// Delivers the message to its default folder.
    Keep { flags: Vec<String> },
    /// Delivers the message to a folder.
    FileInto { folder: FileIntoTarget, flags: Vec<String> },
    /// Forwards the message to another address.
    Redirect(String),
    /// Sends an automatic reply.
    Vacation {
        /// The recipient of the reply.
        to: String,
        /// The complete reply.
        message: Vec<u8>,
        /// The folder and the flags for a copy of the reply (RFC 8580).
        copy: Option<(FileIntoTarget, Vec<String>)>,
    },
    /// Rejects the message with this reason.
    Reject(String),
}

/// An id to record, so that `duplicate` or `vacation` recognises a later message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DuplicateId {
    pub id: String,
    /// The lifetime of the record.
    pub seconds: u64,
    /// The lifetime of an existing record starts again (`:last` in RFC 7352 §3.3).
    pub renew: bool,
}

/// The result of running a script. If there is no [`SieveAction`], the message is discarded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SieveResult {
    /// The actions, in execution order.
    pub actions: Vec<SieveAction>,
    pub duplicate_ids: Vec<DuplicateId>,
    /// Describes, for the script's owner, each action that could not be carried out as written.
    pub warnings: Vec<String>,
    /// The external addresses to which the message is not redirected because it is spam.
    pub spam_redirects: Vec<String>,
}

impl SieveResult {
    /// Returns whether the only action is a keep without flags.
    pub fn is_plain_keep(&self) -> bool {
        matches!(self.actions.as_slice(), [SieveAction::Keep { flags }] if flags.is_empty())
    }

    /// Adds a keep unless another action stores the message.
    pub(super) fn keep_unless_stored(&mut self) {
        let stores = |action: &SieveAction| {
            !matches!(action, SieveAction::Redirect(_) | SieveAction::Vacation { .. })
        };
        if !self.actions.iter().any(stores) {
            self.actions.push(SieveAction::Keep { flags: Vec::new() });
        }
    }
}

/// Builds the result of a script from the commands that it executes.
pub(super) struct ActionCollector<'a> {
    mail: &'a SieveInput<'a>,
    host: &'a dyn SieveHost,
    /// A script that has run so far decides itself whether spam is answered and forwarded.
    pub(super) handles_spam: bool,
    redirects: Vec<String>,
    /// A redirect was skipped, so the message must not be lost with it.
    has_skipped_redirect: bool,
    /// The reply, with the position of its command among the actions.
    vacation: Option<(usize, Vacation)>,
    result: SieveResult,
}

impl<'a> ActionCollector<'a> {
    pub(super) fn new(
        mail: &'a SieveInput<'a>,
        host: &'a dyn SieveHost,
        handles_spam: bool,
    ) -> Self {
        Self {
            mail,
            host,
            handles_spam,
            redirects: Vec::new(),
            has_skipped_redirect: false,
            vacation: None,
            result: SieveResult::default(),
        }
    }

    /// Adds an action. A folder receives one copy (RFC 5228 §2.10.3), with the flags of the last
    /// command (RFC 5232 §3).
    pub(super) fn add(&mut self, action: SieveAction) {
        use SieveAction::{FileInto, Keep};
        let same = self.result.actions.iter_mut().find(|earlier| match (&**earlier, &action) {
            (FileInto { folder: one, .. }, FileInto { folder: other, .. }) => one == other,
            (Keep { .. }, Keep { .. }) => true,
            _ => false,
        });
        match same {
            Some(earlier) => *earlier = action,
            None => self.result.actions.push(action),
        }
    }

    pub(super) fn redirect(&mut self, text: &str) {
        match redirect_address(text) {
            Err(error) => self.skip_redirect(format!("the message was not forwarded: {error}")),
            Ok(to) if to.eq_ignore_ascii_case(self.mail.owner) => self.has_skipped_redirect = true,
            Ok(to) if self.redirects.contains(&to) => {}
            Ok(to) if self.redirects.len() == MAX_REDIRECTS => self.skip_redirect(format!(
                "the message was not forwarded to {to}: a script may forward a message to at most \
                 {MAX_REDIRECTS} addresses"
            )),
            Ok(to) if self.has_too_many_hops() => self.skip_redirect(format!(
                "the message was not forwarded to {to}: it has passed through too many servers"
            )),
            Ok(to) => {
                self.redirects.push(to.clone());
                self.result.actions.push(SieveAction::Redirect(to));
            }
        }
    }

    fn skip_redirect(&mut self, warning: String) {
        self.has_skipped_redirect = true;
        self.result.warnings.push(warning);
    }

    fn has_too_many_hops(&self) -> bool {
        Header::parse(self.mail.message).hops() >= MAX_HOPS
    }

    /// Records a `vacation` command. Only the first one counts (RFC 5230 §4.7).
    pub(super) fn vacation(&mut self, vacation: Vacation) {
        match self.vacation {
            Some(_) => self.result.warnings.push(
                "the script ran vacation more than once, and only the first reply applies".into(),
            ),
            None => self.vacation = Some((self.result.actions.len(), vacation)),
        }
    }

    /// Returns whether the id was seen before, and records it for later messages.
    pub(super) fn track_duplicate(&mut self, id: DuplicateId) -> bool {
        if id.seconds == 0 {
            return false;
        }
        let is_duplicate = self.host.is_duplicate(&id.id);
        if !is_duplicate || id.renew {
            let seconds = id.seconds.min(MAX_TRACKING_SECONDS);
            self.result.duplicate_ids.push(DuplicateId { seconds, ..id });
        }
        is_duplicate
    }

    pub(super) fn finish(mut self) -> SieveResult {
        // Answering or forwarding spam would harm the reputation of this server.
        if self.mail.is_junk && !self.handles_spam {
            self.remove_external_redirects();
        } else if let Some((position, vacation)) = self.vacation.take() {
            self.add_reply(position, vacation);
        }
        if self.has_skipped_redirect {
            self.result.keep_unless_stored();
        }
        self.result
    }

    fn remove_external_redirects(&mut self) {
        self.redirects.retain(|to| self.host.is_external(to));
        let external = std::mem::take(&mut self.redirects);
        self.result
            .actions
            .retain(|action| !matches!(action, SieveAction::Redirect(to) if external.contains(to)));
        self.has_skipped_redirect |= !external.is_empty();
        self.result.spam_redirects = external;
    }

    fn add_reply(&mut self, position: usize, vacation: Vacation) {
        let (mail, host) = (self.mail, self.host);
        let is_rejected =
            self.result.actions.iter().any(|action| matches!(action, SieveAction::Reject(_)));
        if is_rejected
            || self.has_too_many_hops()
            || !vacation.should_reply(mail, host)
            || host.is_duplicate(&vacation.former_id(mail.sender))
            || self.track_duplicate(vacation.duplicate_id(mail.sender))
        {
            return;
        }
        let from = vacation.author(mail, host).unwrap_or_else(|error| {
            let warning = format!("the automatic reply was sent from {}: {error}", mail.owner);
            self.result.warnings.push(warning);
            Mailbox { name: mail.owner_name.to_owned(), address: mail.owner.to_owned() }
        });
        let (to, message) = (mail.sender.to_owned(), vacation.compose(mail, &from));
        let reply = SieveAction::Vacation { to, message, copy: vacation.copy };
        self.result.actions.insert(position, reply);
    }
}

/// An address with its display name, which may be empty.
pub(super) struct Mailbox {
    pub(super) name: String,
    pub(super) address: String,
}

/// Parses exactly one address, with or without a display name (RFC 5228 §2.4.2.3). The address
/// parser for header fields is not used, because it repairs invalid input.
pub(super) fn parse_mailbox(text: &str) -> Result<Mailbox, String> {
    let invalid = || format!("{text:?} is not a valid email address");
    let angle = text.trim().strip_suffix('>').and_then(|rest| rest.rsplit_once('<'));
    let (phrase, address) = angle.unwrap_or(("", text));
    let address = Address::parse_without_literal(address.trim()).ok_or_else(invalid)?;
    let is_list = phrase.contains('<') || phrase.contains('@') && phrase.contains(',');
    if is_list {
        return Err(invalid());
    }
    let name = unquote(phrase.trim()).unwrap_or(phrase.trim()).replace("\\\"", "\"");
    Ok(Mailbox { name: posthouse_mime::decode_words(&name), address: address.to_string() })
}

fn unquote(text: &str) -> Option<&str> {
    text.strip_prefix('"')?.strip_suffix('"')
}

/// Returns the envelope address for the argument of `redirect`.
pub(super) fn redirect_address(text: &str) -> Result<String, String> {
    parse_mailbox(text).map(|mailbox| mailbox.address)
}
