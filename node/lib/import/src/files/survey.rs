//! Finds the users who have files in a storage location. Each directory or file is named after its
//! user, and may be inside a directory that is named after a domain.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use posthouse_remote_storage::{Entry, Kind, Place, join, shown};

use super::{kerio, names, trouble, walk};
use crate::{Listing, Problem, Trouble};

/// Directories in which servers keep their domains or users.
const CONTAINERS: [&str; 7] =
    ["store", "mail", "vmail", "vhosts", "home", "domains", "collection-root"];
/// Directories next to the mail, in Kerio's store or at the root of a disk, that belong to no user.
const NOBODY: [&str; 7] =
    ["logs", "queue", "tmp", "spamassassin", "fulltext", "lost+found", "__MACOSX"];
const MAX_DEPTH: usize = 4;

/// A user who has files in the location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The name in lower case, with the domain if the location indicates one.
    pub name: String,
    /// The user's directories and files.
    pub paths: Vec<String>,
}

/// Returns all users who have files in the location, sorted by name.
pub async fn survey(place: &dyn Place) -> Result<Listing<Owner>, Trouble> {
    let Listing { found, problems } = look(place, None).await?;
    let owner = |(name, all): (String, Vec<Root>)| Owner {
        name,
        paths: all.iter().map(|root| shown(&root.path)).collect(),
    };
    Ok(Listing { found: found.into_iter().map(owner).collect(), problems })
}

/// A top-level directory or file of a user.
pub(super) struct Root {
    pub(super) path: String,
    pub(super) entry: Entry,
}

/// Returns the directories and files of a user. `anna@x.test` also matches the name `anna`, and
/// `anna` matches that name in a domain if there is only one such domain. Anything that could also
/// belong to one of `other_users` is excluded.
pub(super) async fn roots(
    place: &dyn Place,
    person: &str,
    others: &[String],
) -> Result<Listing<Root>, Trouble> {
    let person = person.to_lowercase();
    let local = person.split('@').next().unwrap_or_default();
    let Listing { mut found, mut problems } = look(place, Some(local)).await?;
    let is_namesake = |other: &String| *other != person && other.split('@').next() == Some(local);
    let namesakes: Vec<_> =
        others.iter().map(|other| other.to_lowercase()).filter(is_namesake).collect();
    found.retain(|(name, _)| !namesakes.contains(name));
    if let Some(other) = namesakes.first().filter(|_| person != local)
        && let Some(at) = found.iter().position(|(name, _)| name == local)
    {
        found.remove(at);
        let why = format!("What is called so may be for {other} too. Call it by the whole address");
        problems.push(Problem { what: local.to_owned(), why });
    }
    if found.iter().any(|(name, _)| *name == person) || person != local {
        found.retain(|(name, _)| *name == person || name == local);
    } else if found.len() > 1 {
        let all: Vec<_> = found.iter().map(|(name, _)| name.as_str()).collect();
        return Err(Trouble::Lasting(format!(
            "There are files of {}. Say which of them is meant",
            all.join(" and ")
        )));
    }
    if found.is_empty() {
        problems.push(Problem { what: person, why: "No folder or file there is called so".into() });
    }
    Ok(Listing { found: found.into_iter().flat_map(|(_, roots)| roots).collect(), problems })
}

async fn look(
    place: &dyn Place,
    only: Option<&str>,
) -> Result<Listing<(String, Vec<Root>)>, Trouble> {
    let lasting = |error| match trouble(error) {
        Trouble::Folder(why) => Trouble::Lasting(why),
        other => other,
    };
    let entries = place.list("").await.map_err(lasting)?;
    if is_mailbox(&entries) {
        return Err(Trouble::Lasting(
            "This is the mail of one person. Name the folder above it, in which each person has a folder".into(),
        ));
    }
    let mut survey = Survey { place, only, found: BTreeMap::new(), problems: Vec::new() };
    survey.folder(String::new(), entries, String::new(), 0).await?;
    Ok(Listing { found: survey.found.into_iter().collect(), problems: survey.problems })
}

/// Returns whether a directory with these entries is a mail folder or contains an inbox.
fn is_mailbox(entries: &[Entry]) -> bool {
    let is_sign = |name: &str| {
        ["inbox", "inbox.mbox", kerio::MESSAGES].contains(&name.to_lowercase().as_str())
    };
    walk::is_maildir(entries) || entries.iter().any(|entry| is_sign(&entry.name))
}

struct Survey<'a> {
    place: &'a dyn Place,
    /// If this is set, only users with this local part are searched for.
    only: Option<&'a str>,
    found: BTreeMap<String, Vec<Root>>,
    problems: Vec<Problem>,
}

impl Survey<'_> {
    fn wants(&self, name: &str) -> bool {
        self.only.is_none_or(|only| name.split('@').next() == Some(only))
    }

    fn add(&mut self, name: &str, domain: &str, path: String, entry: Entry) {
        if self.wants(name) {
            let name = if domain.is_empty() || name.contains('@') {
                name.to_owned()
            } else {
                format!("{name}@{domain}")
            };
            self.found.entry(name).or_default().push(Root { path, entry });
        }
    }

    async fn list(&mut self, path: &str) -> Result<Vec<Entry>, Trouble> {
        match self.place.list(path).await.map_err(trouble) {
            Err(Trouble::Folder(why)) => {
                self.problems.push(Problem { what: shown(path), why });
                Ok(Vec::new())
            }
            other => other,
        }
    }

    /// Returns whether a directory contains the directories of several users, as opposed to
    /// belonging to one. Its name looks like a domain or is one of [`CONTAINERS`].
    async fn has_people(
        &mut self,
        path: &str,
        entries: &[Entry],
        is_usual: bool,
    ) -> Result<bool, Trouble> {
        if is_mailbox(entries) || entries.iter().any(|one| one.name.eq_ignore_ascii_case("maildir"))
        {
            return Ok(false);
        }
        if is_usual {
            return Ok(true);
        }
        // A user name such as `anna.berg` also looks like a domain.
        let is_own =
            |name: &str| name.starts_with('.') || walk::is_wrapper(name) || name == "Takeout";
        for child in entries
            .iter()
            .filter(|child| child.kind == Kind::Folder && !is_own(&child.name))
            .take(8)
        {
            let inner = self.place.list(&join(path, &child.name)).await.map_err(trouble);
            match inner {
                Ok(inner)
                    if is_mailbox(&inner)
                        || inner.iter().any(|one| walk::is_wrapper(&one.name)) =>
                {
                    return Ok(true);
                }
                Err(Trouble::Passing(why)) => return Err(Trouble::Passing(why)),
                _ => {}
            }
        }
        Ok(false)
    }

    fn folder(
        &mut self,
        path: String,
        entries: Vec<Entry>,
        domain: String,
        depth: usize,
    ) -> BoxFuture<'_, Result<(), Trouble>> {
        Box::pin(async move {
            for entry in entries {
                if entry.name.starts_with('.')
                    || (domain.is_empty() && NOBODY.contains(&entry.name.as_str()))
                {
                    continue;
                }
                let inner = join(&path, &entry.name);
                let name = names::level(&entry.name).to_lowercase();
                let (stem, extension) = names::extension(&name);
                match (entry.kind, extension.as_str()) {
                    (Kind::File, "pst" | "ost" | "mbox" | "mbx" | "ics" | "vcf")
                    | (Kind::Folder, "mbox") => {
                        self.add(stem, &domain, inner, entry);
                    }
                    // The file may be an mbox without an extension, as in `/var/mail`.
                    (Kind::File, _) if self.wants(&name) => {
                        match walk::head(self.place, &inner).await {
                            Ok(head) if super::mbox::beginning(&head).is_some() => {
                                self.add(&name, &domain, inner, entry)
                            }
                            Err(Trouble::Folder(why)) => {
                                self.problems.push(Problem { what: shown(&inner), why })
                            }
                            other => drop(other?),
                        }
                    }
                    (Kind::Folder, _) => {
                        let is_usual = CONTAINERS.contains(&name.as_str());
                        let is_domain = !name.contains('@') && extension.len() > 1;
                        if domain.is_empty() && depth < MAX_DEPTH && (is_usual || is_domain) {
                            let entries = self.list(&inner).await?;
                            if self.has_people(&inner, &entries, is_usual).await? {
                                let domain = if is_usual { String::new() } else { name };
                                self.folder(inner, entries, domain, depth + 1).await?;
                                continue;
                            }
                        }
                        self.add(&name, &domain, inner, entry);
                    }
                    _ => {}
                }
            }
            Ok(())
        })
    }
}
