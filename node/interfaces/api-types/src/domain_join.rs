//! Membership in a directory domain, its Kerberos keys, and the checks of the sign-in set-up.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::SourceTlsMode;

/// The connection settings of a directory.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct DirectoryLocation {
    /// DNS name of the domain, such as `ad.example.test`.
    pub domain: String,
    /// The domain controllers, as `host` or `host:port`. If the list is empty, they are discovered
    /// through SRV records.
    #[serde(default)]
    pub controllers: Vec<String>,
    /// The protection of the connection. By default, a connected domain keeps its protection. A new
    /// one uses LDAPS, or Kerberos sealing if a controller has no certificate and `ca` is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub tls: Option<SourceTlsMode>,
    /// The certificates to trust, in PEM format: either CA certificates or the controllers' own
    /// certificates. If empty, a connected domain keeps its own, and a new one uses the system's CAs.
    #[serde(default)]
    pub ca: String,
}

/// The result of probing a directory without signing in.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DirectoryProbeView {
    /// Controllers, in the order in which they are tried.
    pub controllers: Vec<String>,
    /// The controller that was probed.
    pub controller: String,
    /// The protection that a join would use.
    pub tls: SourceTlsMode,
    /// This node's clock minus the controller's, in seconds; missing while the certificate is not trusted.
    pub clock_difference: Option<i64>,
    /// Whether the controller's certificate is trusted, or none is needed. If not, nothing is sent to the controller.
    pub trusted: bool,
    /// The reason why the certificate is not trusted.
    pub distrust: String,
    /// The certificate that an administrator can accept after comparing its fingerprint.
    pub certificate: Option<ControllerCertificate>,
    /// The domain's trust relationships, one per line. Each trusted domain needs a source of its
    /// own. The list is empty until the domain is configured as a source.
    pub trusts: Vec<String>,
}

/// A certificate that a controller presents.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ControllerCertificate {
    /// The subject.
    pub subject: String,
    /// The issuer.
    pub issuer: String,
    /// SHA-256, in hexadecimal with colons.
    pub fingerprint: String,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub not_after: i64,
    /// Whether it is a CA certificate.
    pub authority: bool,
    /// The certificate in PEM format, to be passed as `ca`.
    pub pem: String,
}

/// A request to join a domain.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct JoinInput {
    #[serde(flatten)]
    pub place: DirectoryLocation,
    #[serde(flatten)]
    pub by: AdministratorInput,
    /// The mail domain into which accounts are mapped. The default is the primary domain.
    #[serde(default)]
    pub mail_domain: Option<Uuid>,
    /// NetBIOS name of the machine account.
    #[serde(default = "JoinInput::default_computer")]
    pub computer: String,
    /// The container, as a distinguished name or relative to the domain. If empty, the domain's
    /// default container is used.
    #[serde(default)]
    pub ou: String,
    /// Host names by which clients reach the cluster, in addition to the nodes' own names.
    #[serde(default)]
    pub names: Vec<String>,
    /// Whether an existing account with this name may be taken over. Its password is then reset.
    #[serde(default)]
    pub replace: bool,
    /// The search base, as a distinguished name or relative to the domain. By default, a connected
    /// domain keeps its base, and a new one is searched whole.
    #[serde(default)]
    pub base: Option<String>,
    /// An LDAP filter that users must match. By default, a connected domain keeps its filter.
    #[serde(default)]
    pub user_filter: Option<String>,
}

impl JoinInput {
    /// Returns the default name of the machine account.
    pub fn default_computer() -> String {
        "POSTHOUSE".to_owned()
    }
}

/// A directory administrator's credentials. The password is used once and is not stored.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AdministratorInput {
    /// `Administrator`, `user@domain` or `DOMAIN\user`.
    pub user: String,
    /// The administrator's password.
    #[schema(format = Password, value_type = String)]
    pub password: Zeroizing<String>,
}

/// A machine account.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MembershipView {
    /// The ID of the source that uses this account to read the directory.
    pub id: Uuid,
    /// DNS name of the domain.
    pub domain: String,
    /// Kerberos realm.
    pub realm: String,
    /// NetBIOS name of the domain.
    pub netbios: String,
    /// sAMAccountName.
    pub account: String,
    /// Distinguished name.
    pub dn: String,
    /// The host names for which Kerberos tickets are accepted.
    pub hosts: Vec<String>,
    /// The entries of `hosts` that are not the host names of nodes.
    pub names: Vec<String>,
    /// The service principal names that could not be registered because of insufficient rights.
    pub missing: Vec<String>,
    /// The current Kerberos key version number.
    pub key_version: u32,
    /// When the account's password was set, in milliseconds since the Unix epoch.
    pub password_set: u64,
    /// The versions of previous keys that are still accepted.
    pub former_keys: Vec<u32>,
    /// When the domain was joined, in milliseconds since the Unix epoch.
    pub joined: u64,
}

/// The result of joining a domain.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DomainJoinResult {
    #[serde(flatten)]
    pub membership: MembershipView,
    /// Whether the account was created rather than taken over.
    pub created: bool,
    /// The principal that signed in with a Kerberos ticket to verify the join.
    pub proven: String,
    /// The keytab entries, without their keys.
    pub keytab: Vec<String>,
    /// The domain's trust relationships, one per line. Each trusted domain needs a source of its
    /// own.
    pub trusts: Vec<String>,
    /// Warnings for the administrator.
    pub warnings: Vec<String>,
}

/// The result of changing the machine account's password.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PasswordRotationResult {
    /// The previous key version.
    pub before: u32,
    /// The new key version.
    pub after: u32,
    /// The time until which tickets for the previous key are accepted, in milliseconds since the
    /// Unix epoch.
    pub overlap_until: u64,
}

/// Options for leaving a domain.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DomainLeaveInput {
    /// The administrator who deletes the machine account. If omitted, the account stays in the
    /// directory.
    #[serde(default)]
    pub by: Option<AdministratorInput>,
    /// Whether to keep the source, disabled, and leave its accounts unchanged. Otherwise the
    /// accounts are disabled and keep their mail.
    #[serde(default)]
    pub keep_source: bool,
}

/// A request to register service principal names.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ServicePrincipalNamesInput {
    #[serde(flatten)]
    pub by: AdministratorInput,
    /// Host names by which clients reach the cluster, in addition to the nodes' own names. If
    /// omitted, they are unchanged.
    #[serde(default)]
    pub names: Option<Vec<String>>,
}

/// Steps that were not completed, and notes for the administrator.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DomainMembershipNotes {
    /// One sentence or name each.
    pub notes: Vec<String>,
}

/// Commands for a domain administrator, for use when this cluster may not create its own account.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DomainAdminCommands {
    /// Where to run the commands.
    pub title: String,
    /// The commands, one per line.
    pub lines: Vec<String>,
}

/// The result of one check of the authentication set-up.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct FindingView {
    /// The name of the check.
    pub check: String,
    /// The directory that was checked; empty for the node itself.
    pub directory: String,
    /// `ok`, `warning` or `failed`.
    pub verdict: String,
    /// The finding.
    pub detail: String,
    /// The suggested remedy; empty if the check passed.
    pub remedy: String,
}

/// A request to create service keys.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ServiceKeysInput {
    #[serde(flatten)]
    pub by: AdministratorInput,
    /// Host names by which clients reach the cluster, in addition to the nodes' own names.
    #[serde(default)]
    pub names: Vec<String>,
    /// Whether existing keys are replaced. Tickets for the previous keys are then rejected.
    #[serde(default)]
    pub replace: bool,
}
