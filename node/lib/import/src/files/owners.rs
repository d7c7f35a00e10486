//! Finds the users who have files in a storage location. Each directory or file is named after its
//! user, and may be inside a directory that is named after a domain.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use posthouse_remote_storage::{RemoteStorage, StorageEntry, StorageEntryKind, display_path, join};

use super::{detect, kerio, left_behind, names, to_source_error};
use crate::{ImportProblem, Listing, SourceError};

/// Directories in which servers keep their domains or users.
const CONTAINERS: [&str; 7] =
    ["store", "mail", "vmail", "vhosts", "home", "domains", "collection-root"];
/// Directories next to the mail, in Kerio's store or at the root of a disk, that belong to no user.
const IGNORED_NAMES: [&str; 7] =
    ["logs", "queue", "tmp", "spamassassin", "fulltext", "lost+found", "__MACOSX"];
const MAX_DEPTH: usize = 4;

/// A user who has files in the location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileOwner {
    /// The name in lower case, with the domain if the location indicates one.
    pub name: String,
    /// The user's directories and files.
    pub paths: Vec<String>,
}

/// Returns all users who have files in the location, sorted by name.
pub async fn discover_owners(
    storage: &dyn RemoteStorage,
) -> Result<Listing<FileOwner>, SourceError> {
    let Listing { items, problems } = search_owners(storage, None).await?;
    let owner = |(name, all): (String, Vec<UserRoot>)| FileOwner {
        name,
        paths: all.iter().map(|root| display_path(&root.path)).collect(),
    };
    Ok(Listing { items: items.into_iter().map(owner).collect(), problems })
}

/// A top-level directory or file of a user.
pub(super) struct UserRoot {
    pub(super) path: String,
    pub(super) entry: StorageEntry,
}

/// Returns the directories and files of a user.
///
/// The user `anna@x.test` also gets files that are named just `anna`. The user `anna` also gets
/// those of `anna` in a domain, if only one domain has that name. Anything that could also belong
/// to one of `other_users` is excluded.
pub(super) async fn find_roots(
    storage: &dyn RemoteStorage,
    user: &str,
    other_users: &[String],
) -> Result<Listing<UserRoot>, SourceError> {
    let user = user.to_lowercase();
    let local = user.split('@').next().unwrap_or_default();
    let Listing { mut items, mut problems } = search_owners(storage, Some(local)).await?;
    let is_namesake = |other: &String| *other != user && other.split('@').next() == Some(local);
    let namesakes: Vec<_> =
        other_users.iter().map(|other| other.to_lowercase()).filter(is_namesake).collect();
    items.retain(|(name, _)| !namesakes.contains(name));
    let mut unsupported = Vec::new();
    for (name, roots) in &mut items {
        let found = roots.extract_if(.., |root| left_behind::is_unsupported_mailbox(&root.entry));
        unsupported
            .extend(found.filter(|_| *name == user || name.as_str() == local || user == local));
    }
    items.retain(|(_, roots)| !roots.is_empty());
    if let Some(other) = namesakes.first().filter(|_| user != local)
        && let Some(at) = items.iter().position(|(name, _)| name == local)
    {
        items.remove(at);
        let reason = format!(
            "The folder or file with this name could also belong to {other}. Rename it to the \
             full address"
        );
        problems.push(ImportProblem { subject: local.to_owned(), reason });
    }
    if items.iter().any(|(name, _)| *name == user) || user != local {
        items.retain(|(name, _)| *name == user || name == local);
    } else if items.len() > 1 {
        let all: Vec<_> = items.iter().map(|(name, _)| name.as_str()).collect();
        return Err(SourceError::Permanent(format!(
            "Files were found for {}. Specify which of these users to import",
            all.join(" and ")
        )));
    }
    // An archive beside the user's other files has probably been extracted already.
    let is_archive =
        |root: &UserRoot| left_behind::is_archive(&names::extension(&root.entry.name).1);
    unsupported.retain(|root| items.is_empty() || !is_archive(root));
    for root in &unsupported {
        problems.push(ImportProblem::new(display_path(&root.path), left_behind::UNSUPPORTED_TYPE));
    }
    if items.is_empty() && unsupported.is_empty() {
        problems.push(ImportProblem {
            subject: user,
            reason: "No folder or file with this name was found".into(),
        });
    }
    Ok(Listing { items: items.into_iter().flat_map(|(_, roots)| roots).collect(), problems })
}

async fn search_owners(
    storage: &dyn RemoteStorage,
    only: Option<&str>,
) -> Result<Listing<(String, Vec<UserRoot>)>, SourceError> {
    let to_permanent = |error| match to_source_error(error) {
        SourceError::FolderUnreadable(reason) => SourceError::Permanent(reason),
        other => other,
    };
    let entries = storage.list("").await.map_err(to_permanent)?;
    if is_mailbox(&entries) {
        return Err(SourceError::Permanent(
            "This folder is a single user's mailbox. Specify its parent folder, which has one \
             folder for each user"
                .into(),
        ));
    }
    let mut search = OwnerSearch { storage, only, found: BTreeMap::new(), problems: Vec::new() };
    search.visit(String::new(), entries, String::new(), 0).await?;
    Ok(Listing { items: search.found.into_iter().collect(), problems: search.problems })
}

/// Returns whether a directory with these entries is a mail folder or contains an inbox.
fn is_mailbox(entries: &[StorageEntry]) -> bool {
    let is_marker = |name: &str| {
        ["inbox", "inbox.mbox", kerio::MESSAGES_DIR].contains(&name.to_lowercase().as_str())
    };
    detect::is_maildir(entries) || entries.iter().any(|entry| is_marker(&entry.name))
}

struct OwnerSearch<'a> {
    storage: &'a dyn RemoteStorage,
    /// If this is set, only users with this local part are searched for.
    only: Option<&'a str>,
    found: BTreeMap<String, Vec<UserRoot>>,
    problems: Vec<ImportProblem>,
}

impl OwnerSearch<'_> {
    fn wants(&self, name: &str) -> bool {
        self.only.is_none_or(|only| name.split('@').next() == Some(only))
    }

    fn add(&mut self, name: &str, domain: &str, path: String, entry: StorageEntry) {
        if self.wants(name) {
            let name = if domain.is_empty() || name.contains('@') {
                name.to_owned()
            } else {
                format!("{name}@{domain}")
            };
            self.found.entry(name).or_default().push(UserRoot { path, entry });
        }
    }

    async fn list(&mut self, path: &str) -> Result<Vec<StorageEntry>, SourceError> {
        match self.storage.list(path).await.map_err(to_source_error) {
            Err(SourceError::FolderUnreadable(reason)) => {
                self.problems.push(ImportProblem { subject: display_path(path), reason });
                Ok(Vec::new())
            }
            other => other,
        }
    }

    /// Returns whether a directory contains the directories of several users, as opposed to
    /// belonging to one. Its name looks like a domain or is one of [`CONTAINERS`].
    async fn contains_users(
        &mut self,
        path: &str,
        entries: &[StorageEntry],
        is_container: bool,
    ) -> Result<bool, SourceError> {
        if is_mailbox(entries) || entries.iter().any(|one| one.name.eq_ignore_ascii_case("maildir"))
        {
            return Ok(false);
        }
        if is_container {
            return Ok(true);
        }
        // A user name such as `anna.berg` also looks like a domain, so the directory counts as a
        // domain only if one of its subdirectories looks like a user's mailbox.
        let is_users_own =
            |name: &str| name.starts_with('.') || detect::is_mail_root(name) || name == "Takeout";
        for child in entries
            .iter()
            .filter(|child| child.kind == StorageEntryKind::Folder && !is_users_own(&child.name))
            .take(8)
        {
            let inner = self.storage.list(&join(path, &child.name)).await.map_err(to_source_error);
            match inner {
                Ok(inner)
                    if is_mailbox(&inner)
                        || inner.iter().any(|one| detect::is_mail_root(&one.name)) =>
                {
                    return Ok(true);
                }
                Err(SourceError::Transient(reason)) => return Err(SourceError::Transient(reason)),
                _ => {}
            }
        }
        Ok(false)
    }

    fn visit(
        &mut self,
        path: String,
        entries: Vec<StorageEntry>,
        domain: String,
        depth: usize,
    ) -> BoxFuture<'_, Result<(), SourceError>> {
        Box::pin(async move {
            for entry in entries {
                if entry.name.starts_with('.')
                    || (domain.is_empty() && IGNORED_NAMES.contains(&entry.name.as_str()))
                {
                    continue;
                }
                let inner = join(&path, &entry.name);
                let name = names::unescape(&entry.name).to_lowercase();
                let (stem, extension) = names::extension(&name);
                match (entry.kind, extension.as_str()) {
                    (StorageEntryKind::File, "pst" | "ost" | "mbox" | "mbx" | "ics" | "vcf")
                    | (StorageEntryKind::Folder, "mbox") => {
                        self.add(stem, &domain, inner, entry);
                    }
                    (StorageEntryKind::File, "csv")
                        if self.wants(stem)
                            && detect::is_address_book(self.storage, &inner).await? =>
                    {
                        self.add(stem, &domain, inner, entry);
                    }
                    _ if left_behind::is_unsupported_mailbox(&entry) => {
                        self.add(stem.trim_end_matches(".tar"), &domain, inner, entry);
                    }
                    // The file may be an mbox without an extension, as in `/var/mail`.
                    (StorageEntryKind::File, _) if self.wants(&name) => {
                        match detect::read_head(self.storage, &inner).await {
                            Ok(head) if super::mbox::first_message_offset(&head).is_some() => {
                                self.add(&name, &domain, inner, entry)
                            }
                            Err(SourceError::FolderUnreadable(reason)) => self
                                .problems
                                .push(ImportProblem { subject: display_path(&inner), reason }),
                            other => drop(other?),
                        }
                    }
                    (StorageEntryKind::Folder, _) => {
                        let is_container = CONTAINERS.contains(&name.as_str());
                        let is_domain = !name.contains('@') && extension.len() > 1;
                        if domain.is_empty() && depth < MAX_DEPTH && (is_container || is_domain) {
                            let entries = self.list(&inner).await?;
                            if self.contains_users(&inner, &entries, is_container).await? {
                                let domain = if is_container { String::new() } else { name };
                                self.visit(inner, entries, domain, depth + 1).await?;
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
