//! Users, their passwords and their removal.

use std::collections::BTreeMap;

use posthouse_directory::RuleValue;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::accounts::{AccountInput, AccountView, AdminRole, PersonView};

/// The purpose of a user's mailbox.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MailboxPurpose {
    /// A personal mailbox.
    Person,
    /// A shared mailbox, which its members open.
    Shared,
    /// The mailbox that holds a domain's public folders.
    Public,
}

/// A user.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UserView {
    #[serde(flatten)]
    pub account: AccountView,
    /// The purpose of the mailbox.
    pub purpose: MailboxPurpose,
    /// Personal details.
    pub person: PersonView,
    /// Kerberos principals.
    pub principals: Vec<String>,
    /// Additional login names.
    pub login_names: Vec<String>,
    /// The name and address conflicts of a synchronised user. The field is omitted if there are
    /// none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<crate::SyncConflictView>,
    /// The forwarding that an administrator has set; null if there is none.
    #[serde(default)]
    pub forwarding: Option<crate::UserForwarding>,
    /// Maps the recipients in `forwarding` whose accounts were deleted to their former addresses.
    /// These are for display only, because other accounts may have them now.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deleted_recipients: BTreeMap<String, String>,
    /// What the external directory says about the user; null for a local user.
    #[serde(default)]
    pub directory_state: Option<DirectoryState>,
    /// Whether the account is enabled in Posthouse, regardless of the directory.
    #[serde(default)]
    pub enabled_locally: bool,
    /// Whether the password was reported as stolen, and is refused until it is reset in the
    /// directory.
    #[serde(default)]
    pub password_reported: bool,
    /// Whether the user has a locally stored password.
    pub has_password: bool,
    /// Whether the user must change the password at the next sign-in.
    pub must_change_password: bool,
    /// When the password was set, in milliseconds since the Unix epoch, if that is known.
    pub password_changed: Option<u64>,
    /// When the account expires, in milliseconds since the Unix epoch.
    pub expires: Option<u64>,
    /// The last sign-in to any service, in milliseconds since the Unix epoch. It can lag by up to
    /// an hour, and is null if none is known.
    #[serde(rename = "last_sign_on")]
    pub last_login: Option<u64>,
    /// The service of the last sign-in: `imap`, `pop3`, `smtp`, `ldap`, `dav`, `jmap`, `http`.
    pub last_service: Option<String>,
    /// The last sign-in by protocol, for those that the user has used. It can lag by up to a day.
    #[serde(default)]
    pub last_sign_ins: BTreeMap<String, u64>,
    /// Whether the user may sign in, by protocol: `imap`, `pop3`, `smtp`, `ldap`, `http`, `dav`,
    /// `jmap`, `activesync`, `ews` and `nntp`. Access rules apply in addition.
    #[serde(default)]
    pub protocols: BTreeMap<String, bool>,
    /// Those of `protocols` that only an account rule turns off.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub protocols_off_by_rule: Vec<String>,
    /// The end of a lockout after failed sign-ins, in milliseconds since the Unix epoch.
    pub locked_until: Option<u64>,
    /// Whether external mail is refused because the user far exceeded the sending limit.
    #[serde(default)]
    pub sending_locked: bool,
    /// Whether a legal hold covers the mailbox. Present only when a single user is requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_hold: Option<bool>,
    /// The rights assigned directly to the user.
    pub rights: AdminRole,
    /// The rights including those from groups.
    pub effective_rights: AdminRole,
    /// The storage quota in bytes; 0 means unlimited. If null, the setting `mailbox.quota_bytes`
    /// applies.
    pub quota_bytes: Option<u64>,
    /// The storage quota in bytes that applies, which is the user's own or the default; null means
    /// unlimited.
    pub effective_quota_bytes: Option<u64>,
    /// The maximum number of items; 0 means unlimited. If null, only an account rule can limit it.
    pub quota_items: Option<u64>,
    /// Whether the user can exchange mail only within the user's own domain.
    pub own_domain_only: bool,
    /// Whether the user is restricted to mail within the user's own domain, either directly or
    /// through a group.
    pub effective_own_domain_only: bool,
    /// The maximum size in bytes of a message that the user sends. If null, the global limit
    /// applies.
    pub max_message_bytes: Option<u64>,
    /// The store that holds the mailbox, if any.
    pub store: Option<u64>,
    #[serde(flatten)]
    pub site: crate::AccountSiteView,
    /// The bytes in use. Absent in the response to a change, and if the mailbox's store does not
    /// respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used_bytes: Option<u64>,
    /// The number of items. Present whenever `used_bytes` is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used_items: Option<u64>,
    /// Whether the user has a photo. Present only when a single user is requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_photo: Option<bool>,
    /// Whether the caller may change and delete the user. Present only in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changeable: Option<bool>,
    /// Whether the user can be removed. A user who still exists in an external directory can only
    /// be disabled.
    pub removable: bool,
    /// The mailbox transfer, while the user is being removed.
    pub successor: Option<MailboxTransferView>,
    /// In the response to restoring a user, the former addresses and groups that were not restored,
    /// each with the reason. The field is omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_restored: Vec<String>,
    /// Present only if the request has `configuration=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overrides: Option<UserOverrides>,
}

/// What is set for one user in place of a policy for many.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UserOverrides {
    /// The user's own retention periods; null if there are none.
    pub retention: Option<crate::RuleRetention>,
    /// How mail is handled once the user has left; null if the domain decides.
    pub leaver_mail: Option<crate::LeaverMailInput>,
    /// Whether the user is exempt from the leaver policy.
    pub leaver_exempt: bool,
    /// The values that no account rule sets for the user.
    pub rule_exemptions: Vec<RuleValue>,
    /// Whether the user's ActiveSync devices may synchronise.
    pub activesync: bool,
}

/// A page of users.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UserPage {
    /// The users on this page.
    pub items: Vec<UserView>,
    /// The total number of users.
    pub total: usize,
}

/// A user to create or update.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct UserInput {
    #[serde(flatten)]
    pub account: AccountInput,
    /// Personal details.
    #[serde(default)]
    pub person: PersonView,
    /// The initial password; only on creation. Without one, the user cannot sign in with a
    /// password.
    #[serde(default)]
    #[schema(format = Password)]
    pub password: Option<String>,
    /// Whether the user can sign in; only on creation. The default is true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Whether the user must change the password at the first sign-in; only on creation.
    #[serde(default)]
    pub must_change_password: bool,
    /// The rights assigned directly to the user.
    #[serde(default)]
    pub rights: AdminRole,
    /// The storage quota in bytes; 0 means unlimited. If omitted, the setting `mailbox.quota_bytes`
    /// applies.
    #[serde(default)]
    pub quota_bytes: Option<u64>,
    /// The maximum number of items; unlimited if omitted or 0.
    #[serde(default)]
    pub quota_items: Option<u64>,
    /// Whether the user can exchange mail only within the user's own domain.
    #[serde(default)]
    pub own_domain_only: bool,
    /// The maximum size in bytes of a message that the user sends. If omitted or 0, the global
    /// limit applies.
    #[serde(default)]
    pub max_message_bytes: Option<u64>,
    /// The protocols to turn on or off for the user, such as `{"pop3": false}`. Those that are
    /// omitted are unchanged, and are on for a new user.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub protocols: BTreeMap<String, bool>,
    /// When a local user expires, in milliseconds since the Unix epoch; 0 means never. If omitted,
    /// it is unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<u64>,
    /// The template that supplies omitted values; only on creation.
    #[serde(default)]
    pub template: Option<Uuid>,
    /// The site in which the mailbox belongs; empty for none. If omitted, it is unchanged. A new
    /// mailbox is created in this site, but an existing one is not moved.
    #[serde(default)]
    pub site: Option<String>,
}

/// A new password.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct NewPassword {
    /// The password.
    #[schema(format = Password)]
    pub password: String,
    /// Whether the user must change the password at the next sign-in.
    #[serde(default)]
    pub must_change: bool,
}

/// Whether a password change is required at the next sign-in.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = PasswordChangeRequirement)]
pub struct MustChange {
    /// Whether the user must change the password.
    pub must_change: bool,
}

/// The new state of an account.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AccountStateInput {
    /// Whether the account is enabled.
    pub enabled: bool,
    /// The reason for disabling the account. The default is `disabled by an administrator`.
    #[serde(default)]
    pub because: String,
}

/// A change to a user's access that the node could not replicate. It applies on the nodes that this
/// node can reach, and on the others once a quorum is available.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PendingAccessChange {
    /// The host names of the nodes on which the change does not apply yet.
    pub unreachable: Vec<String>,
}

/// The effects of removing a user.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RemovalView {
    /// Whether the account stays, disabled, because its external directory still has it.
    pub stays: bool,
    /// The number of messages in the mailbox.
    pub messages: u64,
    /// The total size of the messages.
    pub bytes: u64,
    /// The mailbox transfer, if any.
    pub successor: Option<MailboxTransferView>,
    /// The addresses that become aliases of the recipient because of `keep_addresses`.
    #[serde(default)]
    pub aliases: Vec<String>,
}

/// The transfer of a removed user's mailbox to another user.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailboxTransferView {
    /// The ID of the target user.
    pub id: Uuid,
    /// The address of the target user.
    pub name: String,
    /// The destination folder in the target's mailbox.
    pub folder: String,
    /// The number of messages at the start of the transfer. The usage of the source mailbox shows
    /// how many remain.
    pub messages: u64,
    /// The reason why the transfer is stalled; empty if it is progressing.
    pub problem: String,
}

/// What its external directory says about a user. No administrator can override it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DirectoryState {
    Enabled,
    Disabled,
    Expired,
    /// The entry was deleted, or has left the search base or the filter.
    Removed,
    /// The entry cannot be found, and its removal is not confirmed.
    Missing,
    NotSelected,
    /// The entry is a shared mailbox.
    Shared,
    /// The entry is a linked mailbox.
    Linked,
    /// The state has not been read yet.
    Unknown,
    /// The directory connection was removed.
    Disconnected,
}
