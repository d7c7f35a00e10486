//! The table of what the previous release cannot read.

use posthouse_cluster::LEVEL;

use crate::{Account, AccountKind, Change, DocumentSpace, SourceTls, UpdateConfig, name, settings};

/// Behaviour that must wait until all nodes run this release. [`crate::Directory::supports`] is the
/// only way to ask for it.
///
/// When a release is published, its rows are deleted together with their checks. The checks of the
/// state machine move to `machine::replay`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// An account can change its directory entry, and can lose its name to a later entry.
    AccountLinks,
    /// [`crate::AccountRules`] that set more than a site, [`crate::RuleExceptions`], and scheduled
    /// moves.
    AccountRules,
    /// [`crate::AccountStates`] of mapped accounts.
    AccountStates,
    /// An address has one owner and follows renames; [`crate::Addressing`], [`crate::Forwarding`].
    AddressOwners,
    /// The archive is searched in attachments.
    ArchiveAttachments,
    /// Old mail from a provider keeps its arrival time.
    BackdatedDelivery,
    /// A registered certificate records that its issuer was trusted.
    CertificateIssuer,
    /// The guarded time records how far it has run ahead.
    ClockGain,
    /// The history of the configuration, and the pinned file.
    ConfigHistory,
    /// The pauses, refusals and reports of the destinations of outgoing mail are shared.
    DestinationStates,
    /// The devices of a user stay with a [`crate::DeletedDeviceUser`].
    DevicesOutliveUser,
    /// [`Change::IfDocument`], [`Change::IfLastAudit`] and [`Change::IfAltered`].
    DocumentConditions,
    /// A store skips the numbers that it may have used while it seemed to be down.
    DowntimeSkip,
    /// The [`crate::EventQueue`] and the signing secret of an alert channel.
    Events,
    /// Users arrange their mail folders.
    FolderOrder,
    /// The [`crate::ForcedRemoval`] record.
    ForcedRemoval,
    /// The [`crate::Inheritance`] of shares.
    InheritedShares,
    /// Alias names with characters outside ASCII.
    InternationalAliases,
    /// Sources that use [`crate::SourceTls::Kerberos`].
    KerberosSealing,
    /// Scheduling messages that precede their event are kept.
    KeptSchedulingMessages,
    /// [`crate::LeaverSteps`] and the [`crate::Departure`] records.
    LeaverSteps,
    /// Backups contain the ledgers of migrations.
    LedgerBackups,
    /// The separate NTLM channel binding setting for mail clients.
    NtlmMailBinding,
    /// Migration sources that may use older ciphers.
    OlderCiphers,
    /// A scheduled message is released for only some of its recipients.
    PartialRelease,
    /// [`crate::PersonDetails`], and the country code of the address book.
    PersonDetails,
    /// Recoverable items that a hold preserves or a removal restricts, and [`crate::RemovedEvent`].
    PreservedItems,
    /// The ledger of a collection account outlives the account.
    RemovedCollections,
    /// Requests with an idempotency key are recorded in the sender's mailbox.
    RequestReceipts,
    /// The URLs of Internet calendars are encrypted.
    SealedCalendarUrls,
    /// The authors of mail rules are recorded, and a rule ends with its author's access.
    RuleAuthors,
    /// The Message-IDs of the mail that restricted addresses send are recorded.
    SentMessageIds,
    /// The defaults of settings are those of a new installation.
    SettingDefaults,
    /// The counts of the first Bayes model are deleted.
    SingleBayesModel,
    /// The [`crate::SourceAccess`] of mapped users.
    SourceAccess,
    /// The [`crate::Standby`] of a restored cluster.
    Standby,
    /// The rules of a sync for former addresses of groups and hosted addresses of contacts.
    SyncAddressRules,
    /// The [`crate::SyncOmissions`] of a source.
    SyncOmissions,
    /// A syslog server that is reached over TLS.
    SyslogTls,
    /// [`Change::TrainByUsers`] and [`Change::FadeTraining`].
    TrainingLimits,
    /// The setting `filter.trusted_arc_sealers`.
    TrustedArcSealers,
    /// The setting `tls.trusted_cas`.
    TrustedCas,
    /// Rules, templates, jobs and similar objects have unique names.
    UniqueNames,
    /// Mail that is held in the quarantine because no virus scanner has responded.
    UnscannedHold,
    /// An [`UpdateConfig`] without a URL, which turns off the check of the publisher's index.
    UpdateChecksOff,
    /// [`crate::SourceAttributes::without_mailbox`].
    UsersWithoutMailbox,
    /// Secrets that are encrypted with a later vault key.
    VaultRotation,
}

impl Feature {
    /// Returns whether the feature is enabled at a cluster level.
    pub(crate) const fn is_enabled_at(self, level: u32) -> bool {
        level >= 68
    }
}

// Otherwise a new level would change the results of this release's log entries.
const _: () = assert!(!Feature::AccountStates.is_enabled_at(LEVEL - 1), "retire the features");

impl Change {
    /// Returns a feature without which the previous release cannot apply this change.
    pub(crate) fn required_feature(&self) -> Option<Feature> {
        let of_account = |account: &Account| {
            let is_alias = matches!(account.kind, AccountKind::Alias(_));
            if is_alias && !name::fold(account.name.trim()).is_ascii() {
                return Some(Feature::InternationalAliases);
            }
            let has_details = account.person().is_some_and(|person| !person.details.is_empty());
            has_details.then_some(Feature::PersonDetails)
        };
        match self {
            Self::All(changes) => changes.iter().find_map(Self::required_feature),
            Self::PutAccount(account) | Self::PutAccountIn { account, .. } => of_account(account),
            Self::Sync(batch) => batch.upserts.iter().find_map(of_account),
            Self::PutSource(source) => {
                (source.tls == SourceTls::Kerberos).then_some(Feature::KerberosSealing)
            }
            Self::Set(setting) => settings::required_feature(setting),
            Self::ReleaseAddress { .. }
            | Self::SetManualAddressing { .. }
            | Self::SetRuleAddressing { .. } => Some(Feature::AddressOwners),
            Self::Merge(_) | Self::MakeLocal(_) => Some(Feature::AccountLinks),
            Self::TrainByUsers(_) | Self::FadeTraining { .. } => Some(Feature::TrainingLimits),
            Self::IfDocument { .. } | Self::IfLastAudit(_) | Self::IfAltered => {
                Some(Feature::DocumentConditions)
            }
            Self::EndBackup(_) | Self::AcknowledgeEvents { .. } => Some(Feature::Events),
            Self::PutDocument { space: DocumentSpace::AlertChannel, value: Some(json), .. } => {
                let subscription = crate::event::EventSubscription::of_channel(json);
                subscription.is_used().then_some(Feature::Events)
            }
            Self::PutDocument { space: DocumentSpace::UpdateConfig, value: Some(json), .. } => {
                let config: UpdateConfig = serde_json::from_str(json).ok()?;
                config.index_url.is_empty().then_some(Feature::UpdateChecksOff)
            }
            Self::PutDocument { space: DocumentSpace::SiteRules, value: Some(json), .. } => {
                let rules: crate::AccountRules = serde_json::from_str(json).ok()?;
                rules.exceed_site_rules().then_some(Feature::AccountRules)
            }
            Self::PutDocument { space: DocumentSpace::Relay, key, .. }
                if key.starts_with(crate::relay::PROVIDER_PREFIX.as_bytes()) =>
            {
                Some(Feature::DestinationStates)
            }
            Self::PutDocument { space, .. } => space.required_feature(),
            _ => None,
        }
    }
}

impl DocumentSpace {
    fn required_feature(self) -> Option<Feature> {
        match self {
            Self::AccountStates => Some(Feature::AccountStates),
            Self::Inheritance | Self::CopiedShares => Some(Feature::InheritedShares),
            Self::SyncOmissions => Some(Feature::SyncOmissions),
            Self::RuleAuthor => Some(Feature::RuleAuthors),
            Self::DeletedDeviceUser => Some(Feature::DevicesOutliveUser),
            Self::EarlyReply | Self::OpenInvitation => Some(Feature::KeptSchedulingMessages),
            Self::RemovedCollection => Some(Feature::RemovedCollections),
            Self::RequestReceipt => Some(Feature::RequestReceipts),
            Self::EventQueue => Some(Feature::Events),
            Self::FolderPosition => Some(Feature::FolderOrder),
            Self::ForcedRemoval => Some(Feature::ForcedRemoval),
            Self::Addressing | Self::Forwarding => Some(Feature::AddressOwners),
            Self::FormerEntry | Self::MergedAccount => Some(Feature::AccountLinks),
            Self::DismissedMatch => Some(Feature::AccountLinks),
            Self::RuleExceptions | Self::RetentionHistory => Some(Feature::AccountRules),
            Self::SupersededRules => Some(Feature::AccountRules),
            Self::Standby => Some(Feature::Standby),
            Self::ConfigHistory | Self::ConfigPin => Some(Feature::ConfigHistory),
            Self::LeaverSteps | Self::LeaverExemption | Self::Departure => {
                Some(Feature::LeaverSteps)
            }
            Self::RemovedEvent => Some(Feature::PreservedItems),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_the_previous_release_misreads_need_a_feature() {
        let syslog = |server: &str| {
            let (name, value) = (crate::key::SYSLOG.to_owned(), Some(format!("{server:?}")));
            Change::Set(crate::SettingChange { name, value })
        };
        let index = |url: &str| {
            Change::put(UpdateConfig::KEY, &UpdateConfig { index_url: url.into(), window: None })
        };
        for (change, expected) in [
            (syslog(" tls://logs.test"), Some(Feature::SyslogTls)),
            (syslog("tcp://logs.test"), None),
            (index(""), Some(Feature::UpdateChecksOff)),
            (index("https://updates.test/releases.index"), None),
        ] {
            assert_eq!(change.required_feature(), expected);
        }
    }

    #[test]
    fn spaces_that_the_previous_release_lacks_need_a_feature() {
        for &space in DocumentSpace::ALL {
            let change = Change::PutDocument { space, key: Vec::new(), value: None };
            let needs_feature = Change::All(vec![change]).required_feature().is_some();
            assert_eq!(needs_feature, space > DocumentSpace::WorkingHours, "{space:?}");
        }
    }
}
