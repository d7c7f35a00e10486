//! The API types for external directories and their synchronisation.

use posthouse_directory::{SourceKind, SyncConflict};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::SourceOmissions;

/// The result of synchronising a source.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SourceReport {
    /// The number of accounts created or updated.
    pub changed: usize,
    /// The number of accounts disabled because they were deleted or disabled in the directory.
    pub disabled: usize,
    /// The number of removals that were withheld because they exceed the threshold. The accounts
    /// stay until the removals are confirmed.
    pub withheld: usize,
    /// Notes for the administrator, one sentence each.
    pub notes: Vec<String>,
    /// What is left out.
    #[serde(default)]
    pub omissions: SourceOmissions,
}

/// The protection of the connection to a source.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SourceTlsMode {
    /// LDAPS.
    #[default]
    Ldaps,
    /// StartTLS on the LDAP port.
    StartTls,
    /// Kerberos sealing on the LDAP port, for Active Directory without certificates.
    Kerberos,
}

/// The kind of directory.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SourceType {
    /// Active Directory (Microsoft or Samba).
    #[default]
    ActiveDirectory,
    /// Open Directory of macOS Server.
    OpenDirectory,
    /// Any other LDAP directory.
    Ldap,
    /// An identity provider, such as Entra ID, that sends its accounts with SCIM.
    Scim,
}

impl From<SourceType> for SourceKind {
    fn from(kind: SourceType) -> Self {
        match kind {
            SourceType::ActiveDirectory => Self::ActiveDirectory,
            SourceType::OpenDirectory => Self::OpenDirectory,
            SourceType::Ldap => Self::Ldap,
            SourceType::Scim => Self::Scim,
        }
    }
}

impl From<SourceKind> for SourceType {
    fn from(kind: SourceKind) -> Self {
        match kind {
            SourceKind::ActiveDirectory => Self::ActiveDirectory,
            SourceKind::OpenDirectory => Self::OpenDirectory,
            SourceKind::Ldap => Self::Ldap,
            SourceKind::Scim => Self::Scim,
        }
    }
}

/// A source. Its password is never returned.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SourceView {
    /// The source ID.
    pub id: Uuid,
    /// Name for administrators.
    pub name: String,
    /// The kind of directory.
    pub kind: SourceType,
    /// The mail domain into which accounts are mapped.
    pub domain: Uuid,
    /// Name of the directory's domain.
    pub directory_domain: String,
    /// The domain controllers, as `host` or `host:port`. If the list is empty, they are discovered
    /// through SRV records.
    pub controllers: Vec<String>,
    /// The TLS mode.
    pub tls: SourceTlsMode,
    /// The trusted CAs (PEM). If empty, the system's CAs are used.
    pub ca: String,
    /// Account to bind with.
    pub bind_name: String,
    /// Whether a password is stored.
    pub has_password: bool,
    /// The search base; empty for the whole directory.
    pub base: String,
    /// An LDAP filter that users must match; empty for all users.
    pub user_filter: String,
    /// The percentage of accounts that may disappear in one sync without an administrator's
    /// confirmation.
    pub removal_threshold_percent: u8,
    /// Whether the source is synchronised.
    pub enabled: bool,
    /// Whether at least one full sync has completed, or a SCIM client has sent an account.
    pub read: bool,
    /// The change tracking method: `dirsync`, `usn_changed` or `modify_timestamp`. It is empty if
    /// every sync is a full sync.
    pub follows: String,
    /// The last error; empty if there is none.
    pub problem: String,
    /// The number of accounts from this source.
    pub accounts: usize,
    /// The current name and address conflicts of the source's accounts.
    #[serde(default)]
    pub conflicts: Vec<SyncConflictView>,
    /// What the synchronisation currently leaves out.
    #[serde(default)]
    pub omissions: SourceOmissions,
    /// The URL to enter in the SCIM client. Only a SCIM source has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant_url: Option<String>,
}

/// A SCIM source to create.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ScimSourceInput {
    /// Name for administrators.
    pub name: String,
    /// The mail domain of groups, and of users whose user name is not in a hosted domain. The
    /// default is the primary domain.
    #[serde(default)]
    pub domain: Option<Uuid>,
}

/// The settings for a SCIM client. The token is returned only once.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ScimCredentials {
    /// The source ID.
    pub id: Uuid,
    /// The URL to enter in the SCIM client.
    pub tenant_url: String,
    /// The bearer token.
    pub token: String,
}

/// A name or address that the directory lists for an account, but that the account does not have.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SyncConflictView {
    /// The ID of the account.
    pub account: Uuid,
    /// What the account lacks, and why.
    pub message: String,
    /// How to resolve the conflict.
    pub remedy: String,
}

impl From<SyncConflict> for SyncConflictView {
    fn from(conflict: SyncConflict) -> Self {
        Self { account: conflict.account.0, message: conflict.message, remedy: conflict.remedy }
    }
}
