//! Linking accounts to directory entries, merging them, and making them local.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// An account that takes part in a link.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LinkAccountView {
    /// The account ID.
    pub id: Uuid,
    /// `user`, `group`, `contact` or `resource`.
    pub kind: String,
    /// The name, followed by `@` and the domain.
    pub name: String,
    /// The display name.
    pub display_name: String,
    /// The primary address; empty for none.
    pub mail: String,
    /// The name of the directory connection; empty for a local or a disconnected account.
    pub connection: String,
    /// The distinguished name of the directory entry; empty for none.
    pub dn: String,
    /// Why the account is disabled; empty if it is in use.
    pub disabled_because: String,
}

/// A reason to believe that two accounts stand for the same person or group, strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MatchEvidence {
    /// Both have the same entry of the same directory.
    SameEntry,
    /// The `sIDHistory` of the new entry lists the SID of the account.
    SidHistory,
    /// The new entry or the contact lists an address of the account.
    Address,
    /// The new entry has the name of the account, in the same mail domain.
    Name,
    /// Only the login name or the display name is the same, in another mail domain.
    SimilarName,
}

impl MatchEvidence {
    /// Returns a phrase for a table.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::SameEntry => "same entry",
            Self::SidHistory => "SID history",
            Self::Address => "same address",
            Self::Name => "same name",
            Self::SimilarName => "similar name",
        }
    }
}

/// What an administrator should know before a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LinkCaveat {
    /// One of the accounts has several matches.
    Ambiguous,
    /// The personal names differ.
    NamesDiffer,
    /// The evidence does not rule out a namesake.
    WeakEvidence,
    /// Only one of the two is a shared mailbox, or the new entry has no mailbox.
    OtherType,
    /// The new entry is disabled, which would lock the user out.
    EntryDisabled,
    /// No local full administrator would remain.
    LastLocalAdministrator,
    /// The group would lose members.
    LosesMembers,
    /// Whoever controls the entry gains the account's administrative rights.
    Administrator,
    /// An administrator has disabled the account, and it stays disabled.
    StaysDisabled,
    /// The other account is in use, and only its mailbox, addresses and rights are carried over.
    SettingsLost,
    /// The other mailbox is on legal hold, so it is retained instead of transferred.
    OnHold,
}

impl LinkCaveat {
    /// Returns a phrase for a table.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Ambiguous => "several matches",
            Self::NamesDiffer => "the personal names differ",
            Self::WeakEvidence => "could be a namesake",
            Self::OtherType => "another type of mailbox",
            Self::EntryDisabled => "the new entry is disabled",
            Self::LastLocalAdministrator => "the last local full administrator",
            Self::LosesMembers => "the group loses members",
            Self::Administrator => "whoever controls the entry gains administrative rights",
            Self::StaysDisabled => "stays disabled until you enable it",
            Self::SettingsLost => {
                "the other account's app passwords, devices, rules, shares and role are dropped"
            }
            Self::OnHold => {
                "the other mailbox is on legal hold and stays retained; the hold extends to this one"
            }
        }
    }
}

/// Two accounts that become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LinkPair {
    /// The account that stays, with its mailbox and its ID.
    pub keep: Uuid,
    /// The account that is removed. Its mail, addresses and memberships pass to `keep`.
    pub other: Uuid,
    /// Whether `keep` is linked to the directory entry of `other`. Otherwise it stays as it is.
    pub takes_entry: bool,
}

/// The accounts that probably stand for one person or group.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AccountMatch {
    /// The existing account, which stays.
    pub keep: LinkAccountView,
    /// The account of the new directory entry; null if only contacts match.
    pub new: Option<LinkAccountView>,
    /// The contacts that have an address of either account.
    pub contacts: Vec<LinkAccountView>,
    /// Why the accounts match.
    pub evidence: Vec<MatchEvidence>,
    /// Whether the personal names agree; null if one is missing.
    pub names_agree: Option<bool>,
    /// Why the match needs a decision of its own. It is ready for a bulk link if this is empty.
    pub doubts: Vec<LinkCaveat>,
    /// The pairs that apply the match.
    pub pairs: Vec<LinkPair>,
}

/// The proposed matches.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AccountMatches {
    /// The matches of users, then of groups, then of contacts alone.
    pub items: Vec<AccountMatch>,
    /// In an acquisition, the number of old users who are in use and have no new account yet.
    pub unmatched: usize,
}

/// Two accounts that stand for different people or groups.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DismissMatchInput {
    /// The existing account.
    pub keep: Uuid,
    /// The new account or the contact.
    pub other: Uuid,
}

/// The effect of a dismissal.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct DismissedMatchView {
    /// The addresses that a disabled user has given up for the new entry.
    pub released: Vec<String>,
}

/// Accounts to link or merge.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LinkInput {
    /// At most 2,000 pairs, which are applied in this order.
    pub pairs: Vec<LinkPair>,
    /// Reports what would be done, without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

impl LinkInput {
    /// The maximum number of pairs in one request.
    pub const MAX_PAIRS: usize = 2000;
}

/// The outcome for one pair.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LinkResult {
    /// The pair.
    pub pair: LinkPair,
    /// The former name of the account that stays.
    pub keep: String,
    /// The name of the account that is removed.
    pub other: String,
    /// The resulting name, without the domain.
    pub name: String,
    /// The resulting primary address.
    pub mail: String,
    /// The groups that the account joins.
    pub gained_groups: Vec<String>,
    /// The members that a group loses.
    pub lost_members: Vec<String>,
    /// The number of items in the other mailbox; null if it has none or does not respond.
    pub messages: Option<u64>,
    /// What to know before the link.
    pub caveats: Vec<LinkCaveat>,
    /// Why the pair is refused; null if it is not.
    pub problem: Option<String>,
}

/// Accounts to unlink from their directory entries.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MakeLocalInput {
    /// At most 100 accounts.
    #[serde(default)]
    pub accounts: Vec<Uuid>,
    /// Selects all accounts of this directory connection instead. If it has more than 100, list
    /// them with `dry_run`, and send them in parts.
    #[serde(default)]
    pub source: Option<Uuid>,
    /// The password of a single user. By default, each enabled user gets a generated one.
    #[serde(default)]
    #[schema(format = Password)]
    pub password: Option<String>,
    /// Whether the users must change the password at the next sign-in.
    #[serde(default)]
    pub must_change: bool,
    /// Enables a single account that is disabled.
    #[serde(default)]
    pub enable: bool,
    /// Reports what would be done, without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

impl MakeLocalInput {
    /// The maximum number of accounts that one request changes. Each password takes time to hash.
    pub const MAX_ACCOUNTS: usize = 100;
}

/// A value of a directory entry that becomes a local setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConvertedSetting {
    /// The restrictions on who may send to a group.
    SenderRestrictions,
    /// The sender restrictions end, because a local account has them only if it is a group.
    AnySender,
    /// The forwarding.
    Forwarding,
    /// The members of a shared mailbox.
    Members,
    /// The account had no mailbox, so it is hidden and its mail protocols are turned off.
    WithoutMailbox,
    /// The quotas, restrictions and retention periods of the account rules.
    RuleValues,
}

/// The outcome for one account.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct MakeLocalResult {
    /// The account as it was.
    pub account: LinkAccountView,
    /// Whether the account is in use afterwards.
    pub enabled: bool,
    /// The values that become local settings.
    pub converted: Vec<ConvertedSetting>,
    /// The generated password, which is shown only once.
    pub password: Option<String>,
    /// Why the account is refused; null if it is not.
    pub problem: Option<String>,
}

/// A directory entry from which an account was unlinked.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FormerEntryView {
    /// The account.
    pub account: LinkAccountView,
    /// Whether the account is local.
    pub is_local: bool,
    /// The ID of the record, which is unique within the account.
    pub id: Uuid,
    /// The last known distinguished name.
    pub dn: String,
    /// The name of the directory connection; empty if it was removed.
    pub connection: String,
}

/// Identifies a former directory entry.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FormerEntryId {
    /// The account.
    pub account: Uuid,
    /// The ID of the record.
    pub id: Uuid,
}

/// Former entries to which their accounts are linked again.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RelinkInput {
    /// At most 2,000 entries, one for each account.
    pub entries: Vec<FormerEntryId>,
}
