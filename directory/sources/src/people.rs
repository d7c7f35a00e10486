//! Reads the users of a directory once, to import them as local users. Later changes in the
//! directory are not synchronised.

use posthouse_directory::{Account, Kind, Person, SourceSpec, State};

use crate::{
    SourceError,
    options::{Options, SourceOptions},
    preview::{in_time, planned},
    reader::Reader,
};

const MAX_PEOPLE: usize = 100_000;

/// The users that an import would create.
#[derive(Clone, Debug, Default)]
pub struct People {
    /// The users that are enabled in the directory, sorted by login name.
    pub users: Vec<Candidate>,
    /// The number of disabled users, which are omitted.
    pub disabled: usize,
    pub warnings: Vec<String>,
}

/// A directory user that can be imported as a local user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidate {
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
pub async fn people(
    spec: &SourceSpec,
    options: &SourceOptions,
    mail_domain: &str,
    password: &str,
) -> Result<People, SourceError> {
    in_time(spec, read(spec, options, mail_domain, password)).await
}

async fn read(
    spec: &SourceSpec,
    options: &SourceOptions,
    mail_domain: &str,
    password: &str,
) -> Result<People, SourceError> {
    options.check(spec.kind)?;
    let options = Options::new(spec.kind, options.clone());
    let mut reader = Reader::open(spec, &options, password, None).await?;
    let entries = reader.all().await?;
    let plan = planned(spec, &options, &reader, mail_domain, entries.mapped, false);
    let mut found = People { warnings: entries.warnings, ..People::default() };
    found.warnings.extend(plan.warnings);
    for account in plan.changed.drain() {
        let enabled = account.state == State::Enabled;
        let Some(candidate) = candidate(account) else { continue };
        match enabled {
            true if found.users.len() >= MAX_PEOPLE => {
                return Err(SourceError::TooLarge(format!("{MAX_PEOPLE} users: set a filter")));
            }
            true => found.users.push(candidate),
            false => found.disabled += 1,
        }
    }
    found.users.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(found)
}

fn candidate(account: Account) -> Option<Candidate> {
    let Kind::User(user) = account.kind else { return None };
    let (name, display_name, addresses) = (account.name, account.display_name, account.addresses);
    Some(Candidate { name, display_name, addresses, person: user.person })
}
