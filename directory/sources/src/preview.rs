//! Previews the mapping of a source without writing anything.

mod outcome;

use std::{collections::BTreeMap, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Directory, Domain, DomainId,
    SourceSpec, SyncConflict, SyncDryRun, SyncOmissions, User, new_id,
};

use crate::{
    SourceError,
    ad::LdapEntry,
    completion::{self, ClusterAccounts, Completion},
    error::catch_panic,
    mapped::{MappedEntry, Purpose},
    options::{
        EffectiveOptions, EntryRule, FIELDS, Field, SourceOptions, format_key, split_time_format,
    },
    packed_list::PackedList,
    plan::{self, KnownAccounts, PlanConfig, ReadResult, SyncPlan},
    reader::SourceReader,
    statistics::{PreviewStatistic, collect_statistics},
};

/// The maximum length of each list in a preview.
const MAX_LISTED: usize = 200;
/// The maximum number of values shown per field.
const MAX_VALUES: usize = 10;
const MAX_VALUE_CHARS: usize = 200;

const PREVIEW_TIMEOUT: Duration = Duration::from_secs(300);

/// A summary of the accounts that a source would provide.
#[derive(Clone, Debug, Default)]
pub struct SyncPreview {
    /// The server that responded, as `host:port`.
    pub controller: String,
    /// The domain into which the accounts would be mapped.
    pub mail_domain: String,
    /// The NetBIOS name of the domain.
    pub netbios: String,
    /// The search base.
    pub base: String,
    /// The number of accounts of each kind, such as `users`, `groups` and `contacts`.
    pub counts: BTreeMap<&'static str, usize>,
    /// The number of users that are disabled in the directory.
    pub disabled: usize,
    /// Further counts, mostly by mail attribute.
    pub statistics: Vec<PreviewStatistic>,
    /// The first entries: those with a conflict, then the others by kind (users first) and name.
    pub entries: Vec<PreviewRow>,
    /// The first name and address conflicts that a sync would cause.
    pub conflicts: Vec<SyncConflict>,
    pub omissions: SyncOmissions,
    pub warnings: Vec<String>,
}

/// One account in a preview.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreviewRow {
    /// `user`, `group`, `resource` or `contact`.
    pub kind: &'static str,
    /// The local account name.
    pub name: String,
    pub display_name: String,
    /// The primary address, or an empty string.
    pub mail: String,
    pub dn: String,
    /// The entry's key, formatted as the directory's tools display it.
    pub key: String,
    /// Whether the account would be disabled.
    pub disabled: bool,
    /// Whether the account would lack a name or address that the directory gives it.
    pub has_conflict: bool,
}

/// The attribute values of one entry and the result of mapping them.
#[derive(Clone, Debug, Default)]
pub struct EntryPreview {
    pub dn: String,
    /// Each field of the mapping table, with its attributes and the entry's values.
    pub fields: Vec<FieldPreview>,
    /// The resulting account, or `None` if the entry is not mapped.
    pub account: Option<PreviewRow>,
    pub login_names: Vec<String>,
    /// The Kerberos principals.
    pub principals: Vec<String>,
    pub addresses: Vec<String>,
    /// The number of direct members that a group lists. A single entry does not show which of them
    /// would be mapped.
    pub members: usize,
    pub warnings: Vec<String>,
}

/// One mapped field of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldPreview {
    pub field: &'static str,
    /// The attributes or rules that the mapping table lists for the field.
    pub attributes: Vec<String>,
    /// The first few values, truncated.
    pub values: Vec<String>,
}

/// The mail domain that a setup will create.
#[derive(Clone, Debug)]
pub struct NewDomain {
    pub name: String,
    /// The names of its local accounts, with which the source's may conflict.
    pub local_names: Vec<String>,
}

impl From<&str> for NewDomain {
    fn from(name: &str) -> Self {
        Self { name: name.to_owned(), local_names: Vec::new() }
    }
}

impl NewDomain {
    fn dry_run(self, id: DomainId) -> SyncDryRun {
        let local_user = |name: String| Account {
            display_name: name.clone(),
            ..Account::new(AccountId(new_id()), id, name, AccountKind::User(User::default()))
        };
        let (name, aliases, description) = (self.name, Vec::new(), String::new());
        let domain = Domain { id, name, aliases, primary: true, description };
        SyncDryRun::in_new_domain(domain, self.local_names.into_iter().map(local_user).collect())
    }
}

/// Reads a source and shows what would be mapped into a cluster that has not been set up yet. It
/// writes nothing.
pub async fn preview(
    spec: &SourceSpec,
    options: &SourceOptions,
    domain: impl Into<NewDomain>,
    password: &str,
) -> Result<SyncPreview, SourceError> {
    let (options, domain) = (validated(spec, options)?, domain.into());
    let cluster =
        (ClusterAccounts::none(spec, &options, &domain.name), domain.dry_run(spec.domain));
    with_timeout(spec, read_preview(spec, &options, cluster, password)).await
}

/// Reads a source and shows what a sync would make of it, given the accounts and domains that
/// `directory` has. It writes nothing.
pub async fn preview_in(
    directory: &Directory,
    spec: &SourceSpec,
    options: &SourceOptions,
    password: &str,
) -> Result<SyncPreview, SourceError> {
    let options = validated(spec, options)?;
    let cluster =
        (ClusterAccounts::of(directory, spec, &options), SyncDryRun::in_directory(directory));
    let mut preview = with_timeout(spec, read_preview(spec, &options, cluster, password)).await?;
    preview.omissions.remove_remedied(directory);
    Ok(preview)
}

fn validated(spec: &SourceSpec, options: &SourceOptions) -> Result<EffectiveOptions, SourceError> {
    options.validate(spec.kind)?;
    Ok(EffectiveOptions::new(spec.kind, options.clone()))
}

/// Reads one entry by login name, address, name or DN, and shows how it would be mapped. Returns
/// `None` if no matching entry passes the filters.
pub async fn preview_entry(
    spec: &SourceSpec,
    options: &SourceOptions,
    mail_domain: &str,
    password: &str,
    name: &str,
) -> Result<Option<EntryPreview>, SourceError> {
    with_timeout(spec, read_entry(spec, options, mail_domain, password, name)).await
}

/// Returns the problem and its remedy if the bind account of an Active Directory source may not
/// read whether its users are disabled.
pub async fn check_account_states(
    spec: &SourceSpec,
    password: &str,
) -> Result<Option<String>, SourceError> {
    let check = async {
        let options = EffectiveOptions::new(spec.kind, SourceOptions::default());
        let reader = SourceReader::open(spec, &options, password, None).await?;
        let SourceReader::ActiveDirectory(mut reader) = reader else { return Ok(None) };
        reader.list_keys(&mut |_| {}).await?;
        Ok(reader.unreadable_states.problem())
    };
    with_timeout(spec, check).await
}

/// Runs an operation with `PREVIEW_TIMEOUT`, because an administrator is waiting for the result.
pub(crate) async fn with_timeout<T>(
    spec: &SourceSpec,
    operation: impl Future<Output = Result<T, SourceError>>,
) -> Result<T, SourceError> {
    let operation = catch_panic(&spec.directory_domain, operation);
    tokio::time::timeout(PREVIEW_TIMEOUT, operation).await.unwrap_or_else(|_| {
        let (host, cause) = (spec.directory_domain.clone(), "the operation timed out".to_owned());
        Err(SourceError::Interrupted { host, cause })
    })
}

async fn read_entry(
    spec: &SourceSpec,
    options: &SourceOptions,
    mail_domain: &str,
    password: &str,
    name: &str,
) -> Result<Option<EntryPreview>, SourceError> {
    let options = validated(spec, options)?;
    let mut reader = SourceReader::open(spec, &options, password, None).await?;
    let Some((entry, mapped)) = reader.find(name).await? else { return Ok(None) };
    let mut preview = EntryPreview {
        dn: entry.dn.clone(),
        fields: field_previews(&entry, &options),
        ..EntryPreview::default()
    };
    match mapped {
        Err(skipped) => preview.warnings.push(skipped.to_string()),
        Ok(mapped) => {
            if let crate::mapped::MappedKind::Group { members, .. } = &mapped.kind {
                preview.members = members.len();
            }
            if let Purpose::Other(reason) = mapped.mail.purpose {
                let reason = reason.label();
                preview.warnings.push(format!("the entry gets no new mailbox ({reason})"));
            }
            let selected =
                options.selected_keys().is_none_or(|selected| selected.contains(&mapped.key));
            let plan = plan_preview(
                spec,
                &options,
                &reader,
                &ClusterAccounts::none(spec, &options, mail_domain),
                [mapped].into_iter().collect(),
                true,
            );
            preview.warnings.extend(plan.warnings.iter().cloned());
            let skipped = plan.skipped_domains.keys();
            preview.warnings.extend(skipped.map(|domain| {
                format!("addresses in {domain} are skipped unless that domain is hosted here")
            }));
            if !selected {
                let text = "the entry is not selected; it is mapped only if it is a member of a \
                            selected group";
                preview.warnings.push(text.into());
            }
            if let Some(account) = plan.changed.get(0) {
                preview.account = Some(preview_row(&account, mail_domain, spec));
                preview.addresses.clone_from(&account.addresses);
                if let Some(user) = account.user() {
                    preview.login_names.clone_from(&user.login_names);
                    preview.principals.clone_from(&user.principals);
                }
            }
        }
    }
    Ok(Some(preview))
}

/// Returns the entry's values for each field.
fn field_previews(entry: &LdapEntry, options: &EffectiveOptions) -> Vec<FieldPreview> {
    let mut field_previews = Vec::new();
    for row in FIELDS {
        let attributes = options.attributes(row.field);
        let mut values = Vec::new();
        for text in &attributes {
            let name = match row.field {
                field if field.is_rule() => EntryRule::parse(text).map(|rule| rule.attribute()),
                Field::Expires => split_time_format(text).map(|(name, _)| name),
                _ => Some(*text),
            };
            let name = name.unwrap_or_default().to_ascii_lowercase();
            values.extend(entry.texts(&name).take(MAX_VALUES).map(truncate_value));
        }
        values.truncate(MAX_VALUES);
        if !attributes.is_empty() {
            field_previews.push(FieldPreview {
                field: row.name,
                attributes: attributes.into_iter().map(str::to_owned).collect(),
                values,
            });
        }
    }
    field_previews
}

fn truncate_value(text: &str) -> String {
    let plain = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    plain.take(MAX_VALUE_CHARS).collect()
}

/// Plans a sync of these entries as if the source had no accounts yet.
pub(crate) fn plan_preview(
    spec: &SourceSpec,
    options: &EffectiveOptions,
    reader: &SourceReader,
    accounts: &ClusterAccounts<'_>,
    entries: PackedList<MappedEntry>,
    ignore_selection: bool,
) -> SyncPlan {
    let config = PlanConfig {
        source: spec.id,
        domain: spec.domain,
        directory_domain: spec.directory_domain.clone(),
        realm: options.realm(&spec.directory_domain),
        netbios: reader.netbios().to_owned(),
        selected: if ignore_selection { None } else { options.selected_keys() },
        verified_deleted: Default::default(),
        mail_domains: accounts.hosted_domains.clone(),
        domain_aliases: accounts.domain_aliases.clone(),
        renames: accounts.directory.map(Directory::domain_renames).unwrap_or_default(),
        store: None,
        removal_threshold_percent: spec.removal_threshold_percent,
        removals_confirmed: false,
        confirmed_at: None,
        since_failover: None,
        unseen: None,
        stores_access: true,
        stores_sid_history: true,
        now: Timestamp(0),
    };
    let read = ReadResult { entries, is_full: true, ..ReadResult::default() };
    let entries = accounts.directory.map(|directory| plan::KnownEntries::load(directory, spec.id));
    let known = KnownAccounts { entries: entries.unwrap_or_default(), ..KnownAccounts::default() };
    plan::plan_sync(&config, &known, &read, &mut || AccountId(new_id()))
}

async fn read_preview(
    spec: &SourceSpec,
    options: &EffectiveOptions,
    (accounts, dry_run): (ClusterAccounts<'_>, SyncDryRun),
    password: &str,
) -> Result<SyncPreview, SourceError> {
    let mut reader = SourceReader::open(spec, options, password, None).await?;
    let mut read = reader.read_all().await?;
    let mut completion = Completion::new(accounts);
    let entries = completion.complete(&mut reader, read.mapped).await?;
    let mail_domain = completion.accounts.mail_domain.clone();
    let (statistics, duplicates) = collect_statistics(&entries, &mail_domain);
    let mut plan = plan_preview(spec, options, &reader, &completion.accounts, entries, false);
    read.warnings.truncate(MAX_LISTED);
    let mut preview = SyncPreview {
        controller: reader.controller().to_string(),
        mail_domain,
        netbios: reader.netbios().to_owned(),
        base: reader.base(),
        statistics,
        warnings: [read.warnings, duplicates, std::mem::take(&mut plan.warnings)].concat(),
        ..SyncPreview::default()
    };
    let mut omissions = outcome::omissions(&plan, &completion.notes);
    omissions.dynamic_groups = completion::read_dynamic_groups(&mut reader).await?;
    if let SourceReader::ActiveDirectory(reader) = &mut reader {
        omissions.skipped_accounts.extend(reader.read_system_accounts().await?);
        preview.warnings.extend(groups_outside_base(reader.read_groups_outside_base().await?));
    }
    preview.omissions = omissions.into_bounded();
    preview.warnings.extend(completion.accounts.directory.and_then(|it| reconnected(it, &plan)));
    preview.add_accounts(spec, plan, &dry_run);
    Ok(preview)
}

/// Reports the entries that get back the accounts which they had through a removed connection.
fn reconnected(directory: &Directory, plan: &plan::SyncPlan) -> Option<String> {
    let count = plan.changed.iter().filter(|one| directory.entry(one.id).is_some()).count();
    (count > 0).then(|| {
        format!("entries of a removed connection get their accounts and mailboxes back ({count})")
    })
}

fn groups_outside_base(mut addresses: Vec<String>) -> Option<String> {
    addresses.sort();
    let count = addresses.len();
    addresses.truncate(MAX_VALUES);
    (count > 0).then(|| {
        format!(
            "the search base leaves out groups that receive mail ({count}, such as {}); widen it, \
             and select the users with a filter instead",
            addresses.join(", ")
        )
    })
}

fn preview_row(account: &Account, mail_domain: &str, spec: &SourceSpec) -> PreviewRow {
    let (kind, own) = match account.kind {
        AccountKind::User(_) => ("user", format!("{}@{mail_domain}", account.name)),
        AccountKind::Group(_) => ("group", String::new()),
        AccountKind::Resource(_) => ("resource", String::new()),
        AccountKind::Contact(_) | AccountKind::Alias(_) => ("contact", String::new()),
    };
    let (dn, key) = match &account.origin {
        AccountOrigin::Mapped { dn, key, .. } => (dn.clone(), format_key(spec.kind, key)),
        AccountOrigin::Local => (String::new(), String::new()),
    };
    PreviewRow {
        kind,
        name: account.name.clone(),
        display_name: account.display_name.clone(),
        mail: account.addresses.first().cloned().unwrap_or(own),
        dn,
        key,
        disabled: account.state != AccountState::Enabled,
        has_conflict: false,
    }
}
