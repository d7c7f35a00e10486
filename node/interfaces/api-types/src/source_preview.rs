//! The API types for the preview of an external directory, and for what a synchronisation leaves
//! out. The setup wizard uses them too.

use posthouse_directory::{SyncConflict, SyncOmissions};
use posthouse_sources::{EntryPreview, PreviewRow, SyncPreview};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The accounts that a source would provide.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SourcePreview {
    /// The domain controller that responded.
    pub controller: String,
    /// The name of the domain into which the accounts would be mapped.
    pub mail_domain: String,
    /// The number of users that would be mapped.
    pub users: usize,
    /// The number of groups that would be mapped.
    pub groups: usize,
    /// The number of contacts that would be mapped.
    pub contacts: usize,
    /// The number of rooms and pieces of equipment that would be mapped.
    pub resources: usize,
    /// Other features that were recognised: shared mailboxes, hidden users and lists with sender
    /// restrictions.
    pub understood: Vec<SourceFinding>,
    /// A sample of at most 50 accounts.
    pub sample: Vec<SourcePreviewEntry>,
    /// Warnings, one sentence each.
    pub warnings: Vec<String>,
    /// The name and address conflicts that a synchronisation would cause.
    pub conflicts: Vec<SourceProblem>,
    /// What would be left out.
    pub omissions: SourceOmissions,
}

/// A feature that was recognised in a directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SourceFinding {
    /// A short description.
    pub what: String,
    /// The number of entries with this feature.
    pub count: usize,
}

impl SourcePreview {
    /// The maximum number of entries in the sample.
    pub const SAMPLE: usize = 50;
}

/// A field of an entry.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceFieldPreview {
    /// Name of the field.
    pub field: String,
    /// The attributes or rules that are consulted.
    pub attributes: Vec<String>,
    /// The first few values in the entry.
    pub values: Vec<String>,
}

/// A directory entry and how it would be mapped.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceEntryPreview {
    /// Distinguished name.
    pub dn: String,
    /// The key that identifies the entry; empty if it is not mapped.
    pub key: String,
    /// The resulting account; null if the entry is not mapped.
    pub account: Option<SourcePreviewEntry>,
    /// The fields with the entry's values.
    pub fields: Vec<SourceFieldPreview>,
    /// The login names.
    pub login_names: Vec<String>,
    /// Kerberos principals.
    pub principals: Vec<String>,
    /// The account's addresses in addition to `name@domain`.
    pub addresses: Vec<String>,
    /// The number of direct members that a group lists.
    pub members: usize,
    /// Warnings, one sentence each.
    pub warnings: Vec<String>,
}

/// An account that a source would provide.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SourcePreviewEntry {
    /// `user`, `group`, `resource` or `contact`.
    pub kind: String,
    /// Login name or group name.
    pub name: String,
    /// The display name.
    pub display_name: String,
    /// The primary address.
    pub mail: String,
    /// The reason why the account would be disabled; empty if it would be enabled.
    pub state: String,
}

/// What a source contains but does not provide.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SourceOmissions {
    /// The domains that are not hosted, in which addresses are skipped. The largest comes first.
    pub skipped_domains: Vec<SkippedDomainView>,
    /// The system, service and administrator accounts that get no mailbox.
    pub skipped_accounts: Vec<SkippedAccountView>,
    /// The number of such accounts beyond those listed.
    pub unlisted_accounts: usize,
    /// The groups that lack members, and the dynamic distribution groups of Exchange.
    pub incomplete_groups: Vec<SourceProblem>,
}

/// A domain that is not hosted.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SkippedDomainView {
    /// The domain name.
    pub name: String,
    /// The number of skipped addresses.
    pub addresses: usize,
}

/// An account that gets no mailbox.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SkippedAccountView {
    /// The login name in the directory.
    pub name: String,
    /// What kind of account it is.
    pub reason: String,
}

/// A difference between a source and its accounts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SourceProblem {
    /// What differs, and why.
    pub message: String,
    /// How to resolve it.
    pub remedy: String,
}

impl From<SyncOmissions> for SourceOmissions {
    fn from(omissions: SyncOmissions) -> Self {
        let incomplete_groups = omissions.group_problems().into_iter();
        let incomplete_groups = incomplete_groups
            .map(|one| SourceProblem { message: one.message, remedy: one.remedy.to_owned() });
        let domains = omissions.skipped_domains.into_iter();
        let mut skipped_domains: Vec<_> =
            domains.map(|(name, addresses)| SkippedDomainView { name, addresses }).collect();
        skipped_domains.sort_by_key(|domain| std::cmp::Reverse(domain.addresses));
        let accounts = omissions.skipped_accounts.into_iter();
        let accounts = accounts.map(|one| SkippedAccountView {
            name: one.name,
            reason: one.reason.label().to_owned(),
        });
        Self {
            skipped_domains,
            skipped_accounts: accounts.collect(),
            unlisted_accounts: omissions.unlisted_accounts,
            incomplete_groups: incomplete_groups.collect(),
        }
    }
}

impl From<SyncPreview> for SourcePreview {
    fn from(preview: SyncPreview) -> Self {
        let count = |kind: &str| preview.counts.get(kind).copied().unwrap_or(0);
        let statistics = preview.statistics.into_iter();
        let problem =
            |one: SyncConflict| SourceProblem { message: one.message, remedy: one.remedy };
        Self {
            controller: preview.controller,
            mail_domain: preview.mail_domain,
            users: count("users"),
            groups: count("groups"),
            contacts: count("contacts"),
            resources: count("resources"),
            understood: statistics
                .map(|one| SourceFinding { what: one.what.to_owned(), count: one.count })
                .collect(),
            sample: preview.entries.into_iter().take(Self::SAMPLE).map(Into::into).collect(),
            warnings: preview.warnings,
            conflicts: preview.conflicts.into_iter().map(problem).collect(),
            omissions: preview.omissions.into(),
        }
    }
}

impl From<PreviewRow> for SourcePreviewEntry {
    fn from(row: PreviewRow) -> Self {
        let state = match (row.has_conflict, row.disabled) {
            (true, true) => "disabled because of a conflict",
            (false, true) => "disabled in the directory",
            (_, false) => "",
        };
        Self {
            kind: row.kind.to_owned(),
            name: row.name,
            display_name: row.display_name,
            mail: row.mail,
            state: state.to_owned(),
        }
    }
}

impl From<EntryPreview> for SourceEntryPreview {
    fn from(preview: EntryPreview) -> Self {
        let fields = preview.fields.into_iter().map(|field| SourceFieldPreview {
            field: field.field.to_owned(),
            attributes: field.attributes,
            values: field.values,
        });
        Self {
            dn: preview.dn,
            key: preview.account.as_ref().map(|account| account.key.clone()).unwrap_or_default(),
            account: preview.account.map(Into::into),
            fields: fields.collect(),
            login_names: preview.login_names,
            principals: preview.principals,
            addresses: preview.addresses,
            members: preview.members,
            warnings: preview.warnings,
        }
    }
}
