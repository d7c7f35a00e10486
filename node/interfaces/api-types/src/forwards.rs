//! The forwards of users' mail.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// What causes a forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ForwardSource {
    /// The user's mail rules.
    MailRule,
    /// The user's hand-written Sieve script.
    SieveScript,
    /// The Sieve script of the domain, or the global one.
    AdministratorScript,
    /// A mail flow rule that copies or redirects mail.
    MailFlowRule,
    /// The policy for the mail of a disabled or expired user.
    Offboarding,
    /// An alias that has a user's address or an external target.
    Alias,
    /// The user's entry in the external directory.
    Directory,
    /// The forwarding that an administrator has set for the user.
    UserForwarding,
}

/// The forwarding of the mail for all addresses of a user, who cannot change it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UserForwarding {
    /// The recipients: full addresses, or names in the user's domain. An empty list turns the
    /// forwarding off.
    pub to: Vec<String>,
    /// Whether the user's mailbox also receives a copy.
    #[serde(default)]
    pub copy: bool,
}

/// An address to which some or all of a mailbox's mail is forwarded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ForwardView {
    /// The user or shared mailbox. It is null for an administrator's script or rule, and for an
    /// alias that has no user's address.
    pub user: Option<Uuid>,
    /// The address of the mailbox, `@domain` for a domain's script, or `*` for the global script
    /// and for mail flow rules.
    pub from: String,
    /// The recipient, or `*` for the addresses that a user's script computes.
    pub to: String,
    pub source: ForwardSource,
    /// Whether the mail can leave the local domains, directly or through an alias or a group.
    pub external: bool,
    /// Whether the forward is stopped by a policy of the domain, or because the author of its rule
    /// has lost access to the mailbox.
    pub suspended: bool,
    /// Whether the recipient's account was deleted. `to` is then its former address. Another account
    /// that has this address now does not receive the mail.
    #[serde(default)]
    pub deleted: bool,
}

/// A page of forwards, sorted by mailbox.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ForwardList {
    pub items: Vec<ForwardView>,
    /// The number of all matching forwards.
    pub total: usize,
    /// Whether rules are missing because a store did not respond.
    pub incomplete: bool,
}
