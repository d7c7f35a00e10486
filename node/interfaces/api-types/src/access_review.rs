//! What gives access to an account or sends its mail elsewhere, and the procedures that end it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The procedure for which an account is reviewed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Procedure {
    /// Somebody else may have used the account.
    #[default]
    Secure,
    /// The user leaves.
    Offboard,
}

/// The type of an [`AccessEntry`], and what a procedure does with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AccessKind {
    /// It is revoked.
    AppPassword,
    /// It is revoked.
    ApiToken,
    /// It is removed.
    Passkey,
    /// It is removed.
    AuthenticatorApp,
    /// A registered client certificate, which is removed.
    Certificate,
    /// An ActiveSync device. Securing blocks it, and offboarding removes the account from it.
    MobileDevice,
    /// The delegation ends.
    Delegate,
    /// Another account's access to a folder, which is revoked.
    Share,
    /// Its URL stops working.
    PublishedCalendar,
    /// It is disabled. Offboarding concerns only rules that forward or delete mail. The name of a
    /// rule or script in another mailbox begins with the address of that mailbox.
    MailRule,
    /// A hand-written script, which is deactivated.
    SieveScript,
    /// The forwarding that an administrator has set, which is turned off.
    Forwarding,
    /// An alias that has one of the user's addresses, which is removed. Only for offboarding.
    ForwardingAlias,
    /// The forward that the external directory defines, which is stopped. Only for offboarding.
    DirectoryForward,
    /// The out-of-office reply, which is turned off. Only for securing.
    AutomaticReply,
    /// The user's block list, which is cleared. Only for securing.
    BlockedSenders,
    /// The user's allow list, which is cleared. Only for securing.
    AllowedSenders,
    /// The signature of a sender identity, which is removed. Only for securing.
    Signature,
    /// The Reply-To address of a sender identity, which is removed.
    ReplyTo,
    /// The automatic Bcc of a sender identity, which is removed.
    AutomaticBcc,
    /// It is cancelled.
    ScheduledMessage,
    /// The queued messages with one of the user's sender addresses, which are deleted. Only for
    /// securing.
    QueuedMail,
    /// A message of the user that awaits release from the quarantine or by a moderator, which is
    /// deleted. Only for securing.
    HeldMessage,
    /// The user's own administrative rights, which are removed. Only for offboarding.
    AdministrativeRights,
    /// A local group, from which the user is removed. Only for offboarding.
    Group,
    /// The user's access to another mailbox, which is revoked. Only for offboarding.
    OtherMailbox,
    /// The meetings that the user organises, which are cancelled. Only for offboarding.
    FutureMeetings,
}

/// One thing that gives access or sends mail elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AccessEntry {
    /// Identifies the entry in `keep`. It changes when a rule, script, identity or share changes.
    pub id: String,
    pub kind: AccessKind,
    /// The name of the credential, device, rule, folder or account; may be empty.
    pub name: String,
    /// The addresses that receive mail, have access, or are allowed or blocked.
    pub addresses: Vec<String>,
    /// Whether one of the addresses leads outside the local domains, or anybody has access.
    pub external: bool,
    /// The number of messages or meetings.
    pub count: Option<usize>,
    /// The time of creation, in milliseconds since the Unix epoch, if it is known.
    pub created: Option<u64>,
    /// The time of the last use, if it is known.
    pub last_used: Option<u64>,
    /// The IP address of the last use, if it is known.
    pub last_address: Option<String>,
}

/// A part of a review that could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum UncheckedPart {
    /// The rules, sender identities and meetings, because the mailbox is unreachable.
    Mailbox,
    /// The queued, held and scheduled messages of a store that is unreachable.
    Queue,
}

/// The successful sign-ins from one IP address to one service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SignInSummary {
    pub address: String,
    /// The service, such as `imap` or `HTTP`.
    pub service: String,
    pub mechanism: String,
    pub count: usize,
    /// The time of the first sign-in, in milliseconds since the Unix epoch.
    pub first: u64,
    /// The time of the last sign-in.
    pub last: u64,
}

/// Everything that gives access to an account or sends its mail elsewhere.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AccessReview {
    pub entries: Vec<AccessEntry>,
    pub unchecked: Vec<UncheckedPart>,
    /// The latest 2,000 sign-ins in the logs of the nodes, most recent first.
    pub sign_ins: Vec<SignInSummary>,
    /// The host names of the nodes whose logs could not be read.
    pub silent: Vec<String>,
}

/// The options for securing an account.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SecureAccountInput {
    /// The IDs of the entries to leave as they are. All others are dealt with, including those that
    /// were added after the review.
    pub keep: Vec<String>,
    /// Whether the account is disabled too. The default is true only for a synchronised user, whose
    /// password cannot be reset here.
    pub disable: Option<bool>,
}

/// The options for offboarding a user.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct OffboardInput {
    /// The IDs of the entries to leave as they are. All others are dealt with.
    pub keep: Vec<String>,
    /// Converts the mailbox of a local user to a shared mailbox with these members, by address,
    /// name or ID. They replace all delegates, including those in `keep`.
    pub shared_with: Option<Vec<String>>,
    /// Only validates the request, and returns an empty result.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// An entry that could not be dealt with.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct AccessFailure {
    pub entry: AccessEntry,
    pub error: String,
}

/// The result of a procedure. It is complete if `failed` and `unchecked` are empty, and the request
/// can be repeated otherwise.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct ProcedureResult {
    /// The entries that were dealt with.
    pub done: Vec<AccessEntry>,
    pub failed: Vec<AccessFailure>,
    pub unchecked: Vec<UncheckedPart>,
    /// The new password of a local user who was secured. It is shown only once.
    #[schema(format = Password)]
    pub password: Option<String>,
    /// Whether the user is disabled now.
    pub disabled: bool,
    /// Whether the mailbox was converted to a shared mailbox, which needs a complete result.
    pub converted: bool,
}

impl ProcedureResult {
    pub fn is_complete(&self) -> bool {
        self.failed.is_empty() && self.unchecked.is_empty()
    }
}
