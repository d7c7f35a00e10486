//! Reads the users of a directory once, to import them as local users. Later changes in the
//! directory are not synchronised.

use posthouse_directory::{Account, AccountKind, AccountState, Person, SourceSpec};

use crate::{
    SourceError,
    completion::{ClusterAccounts, Completion},
    mapped::Purpose,
    options::{EffectiveOptions, SourceOptions},
    preview::{plan_preview, with_timeout},
    reader::SourceReader,
};

const MAX_USERS: usize = 100_000;

/// The users that an import would create.
#[derive(Clone, Debug, Default)]
pub struct ImportableUsers {
    /// The users that are enabled in the directory, sorted by login name.
    pub users: Vec<ImportCandidate>,
    /// The number of disabled users, which are omitted.
    pub disabled: usize,
    pub warnings: Vec<String>,
}

/// A directory user that can be imported as a local user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportCandidate {
    /// The login name.
    pub name: String,
    pub display_name: String,
    /// The addresses in the mail domain.
    pub addresses: Vec<String>,
    /// The address book fields, without the photo.
    pub person: Person,
}

/// Reads the users of the directory that `spec` and `options` describe, with their addresses in
/// `mail_domain`. It writes nothing.
pub async fn read_importable_users(
    spec: &SourceSpec,
    options: &SourceOptions,
    mail_domain: &str,
    password: &str,
) -> Result<ImportableUsers, SourceError> {
    with_timeout(spec, read(spec, options, mail_domain, password)).await
}

async fn read(
    spec: &SourceSpec,
    options: &SourceOptions,
    mail_domain: &str,
    password: &str,
) -> Result<ImportableUsers, SourceError> {
    options.validate(spec.kind)?;
    let options = EffectiveOptions::new(spec.kind, options.clone());
    let mut reader = SourceReader::open(spec, &options, password, None).await?;
    let entries = reader.read_all().await?;
    let mut completion = Completion::new(ClusterAccounts::none(spec, &options, mail_domain));
    let mapped = completion.complete(&mut reader, entries.mapped).await?;
    let users = mapped.drain().filter(|entry| entry.mail.purpose == Purpose::Mail).collect();
    let plan = plan_preview(spec, &options, &reader, &completion.accounts, users, false);
    let mut result = ImportableUsers { warnings: entries.warnings, ..ImportableUsers::default() };
    result.warnings.extend(plan.warnings);
    let skipped = completion.notes.into_values().filter_map(|note| note.skipped);
    let mut skipped: Vec<_> =
        skipped.map(|one| format!("{} is skipped ({})", one.name, one.reason.label())).collect();
    skipped.sort_unstable();
    result.warnings.append(&mut skipped);
    result.warnings.extend(
        plan.skipped_domains
            .iter()
            .map(|(domain, count)| format!("{count} addresses in {domain} are skipped")),
    );
    for account in plan.changed.drain() {
        let enabled = account.state == AccountState::Enabled;
        let Some(candidate) = to_candidate(account) else { continue };
        match enabled {
            true if result.users.len() >= MAX_USERS => {
                return Err(SourceError::TooLarge(format!("{MAX_USERS} users: set a filter")));
            }
            true => result.users.push(candidate),
            false => result.disabled += 1,
        }
    }
    result.users.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(result)
}

fn to_candidate(account: Account) -> Option<ImportCandidate> {
    let AccountKind::User(user) = account.kind else { return None };
    let (name, display_name, addresses) = (account.name, account.display_name, account.addresses);
    Some(ImportCandidate { name, display_name, addresses, person: user.person })
}
