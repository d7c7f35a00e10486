//! The settings of a mailbox on another server, in a form that does not depend on its product.

use crate::{ImportProblem, SourceFolder, acl::AclEntry};

/// What a source knows about a mailbox besides its items. A setting is `None` if the source does
/// not expose it or could not read it, and its local counterpart then stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MailboxSettings {
    /// The mail folders to which rules and permissions refer, with all others that determine their
    /// local names. Their messages may come from another source.
    pub mail_folders: Vec<SourceFolder>,
    /// The permissions of `mail_folders`, by key.
    pub mail_permissions: Vec<(String, Vec<AclEntry>)>,
    /// The rules, in evaluation order. Forwarding is a rule without conditions.
    pub rules: Option<Vec<SourceRule>>,
    /// The number of rules that are not among `rules`, because they cannot be converted.
    pub skipped_rules: usize,
    pub out_of_office: Option<SourceReply>,
    /// A script from which `rules` and `out_of_office` have yet to be derived.
    pub kerio_filters: Option<KerioFilters>,
    pub delegates: Option<Vec<SourceDelegate>>,
    /// The settings that are left behind.
    pub problems: Vec<ImportProblem>,
    /// The settings that have been changed to fit.
    pub notes: Vec<ImportProblem>,
}

/// The filters of a Kerio Connect user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KerioFilters {
    /// The Sieve script, in Kerio's dialect.
    pub script: String,
    /// The name of the user in the source.
    pub owner: String,
}

/// A rule for incoming mail.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceRule {
    pub name: String,
    pub is_enabled: bool,
    /// The rule applies if at least one test of each group holds.
    pub conditions: Vec<Vec<RuleTest>>,
    pub actions: Vec<RuleAction>,
    /// Whether later rules are skipped once this one has applied.
    pub stops: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleTest {
    /// `body`, `size` or the name of a header field. `to` includes Cc.
    pub field: String,
    pub comparison: RuleComparison,
    pub text: String,
}

/// How a field is compared. Case is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleComparison {
    Contains,
    Lacks,
    Is,
    /// The field matches a pattern in which `*` stands for any text and `?` for one character.
    Matches,
    /// The message is larger than this number of KiB.
    Over,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuleAction {
    /// Moves the message to the folder with this key.
    Move(String),
    /// Copies the message to the folder with this key.
    Copy(String),
    /// Moves the message to the Trash folder.
    Delete,
    MarkRead,
    Flag,
    /// Sends an unchanged copy to this address.
    Redirect(String),
}

/// An out-of-office reply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceReply {
    pub is_enabled: bool,
    /// The start and the exclusive end, in seconds since the Unix epoch.
    pub period: (Option<i64>, Option<i64>),
    /// If this is empty, the subject is derived from that of the incoming message.
    pub subject: String,
    pub internal: ReplyText,
    /// `None` if external senders receive no reply.
    pub external: Option<ReplyText>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplyText {
    pub plain: String,
    pub html: Option<String>,
}

/// A user or group that may send and respond to meetings on behalf of the mailbox's owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceDelegate {
    /// The address or user name in the source.
    pub name: String,
    pub sees_private: bool,
}
