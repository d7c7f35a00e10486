//! The table of what the previous release cannot read.

use posthouse_cluster::LEVEL;

/// Behaviour that must wait until all nodes run this release. [`crate::Directory::supports`] is the
/// only way to ask for it.
///
/// When a release is published, its rows are deleted together with their checks. The checks of the
/// state machine move to `machine::replay`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// [`crate::AccountStates`] of mapped accounts.
    AccountStates,
    /// A registered certificate records that its issuer was trusted.
    CertificateIssuer,
    /// The [`crate::ForcedRemoval`] record.
    ForcedRemoval,
    /// Sources that use [`crate::SourceTls::Kerberos`].
    KerberosSealing,
    /// The separate NTLM channel binding setting for mail clients.
    NtlmMailBinding,
    /// [`crate::PersonDetails`], and the country code of the address book.
    PersonDetails,
    /// The defaults of settings are those of a new installation.
    SettingDefaults,
    /// The [`crate::SourceAccess`] of mapped users.
    SourceAccess,
    /// The rules of a sync for former addresses of groups and hosted addresses of contacts.
    SyncAddressRules,
    /// The [`crate::SyncOmissions`] of a source.
    SyncOmissions,
    /// [`crate::SourceAttributes::without_mailbox`].
    UsersWithoutMailbox,
    /// Secrets that are encrypted with a later vault key.
    VaultRotation,
}

impl Feature {
    /// Returns the cluster level that enables the feature.
    pub(crate) const fn level(self) -> u32 {
        LEVEL
    }
}

impl crate::Directory {
    /// Returns whether all nodes can handle `feature`.
    pub fn supports(&self, feature: Feature) -> bool {
        self.supports_level(feature.level())
    }
}
