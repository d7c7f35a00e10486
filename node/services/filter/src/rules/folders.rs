//! Resolves the folder names in Sieve scripts, and updates user rules when a folder is renamed.

use posthouse_directory::{AccountId, Change};
use posthouse_store::{Folder, FolderUse};
use unicode_normalization::UnicodeNormalization;

use super::{Action, StoredScript, UserRules};

const INBOX: &str = "INBOX";

/// The target of a `fileinto` action, identified by name or by special use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileIntoTarget {
    /// The full folder name.
    pub name: String,
    /// A special-use attribute such as `\Junk`, which takes precedence over the name.
    pub special_use: Option<String>,
    /// Whether the folder is created if it does not exist.
    pub create: bool,
}

impl FileIntoTarget {
    /// Returns the existing folder that the target denotes.
    pub fn find<'a>(&self, folders: &'a [Folder]) -> Option<&'a Folder> {
        let purpose = self.special_use.as_deref().and_then(parse_special_use);
        let by_use = purpose.and_then(|use_| mail_folders(folders).find(|one| one.purpose == use_));
        // A script that creates "Release 1.2" does not mean the folder "Release 1/2".
        let is_literal = self.create && below_inbox(&self.name, '.').is_none();
        let by_name = if is_literal { find_by_imap_name } else { find_folder };
        by_use.or_else(|| by_name(folders, &self.name))
    }
}

/// Parses a special-use attribute (RFC 6154 §2).
pub fn parse_special_use(attribute: &str) -> Option<FolderUse> {
    Some(match attribute.to_ascii_lowercase().as_str() {
        "\\drafts" => FolderUse::Drafts,
        "\\sent" => FolderUse::Sent,
        "\\trash" => FolderUse::Trash,
        "\\junk" => FolderUse::Junk,
        "\\archive" => FolderUse::Archive,
        _ => return None,
    })
}

/// Returns the folder with this name. If there is none, the name is read as scripts from other
/// servers write it: in modified UTF-7, with dots as separators, or below Courier's `INBOX.` prefix.
pub fn find_folder<'a>(folders: &'a [Folder], name: &str) -> Option<&'a Folder> {
    find_by_imap_name(folders, name).or_else(|| {
        let name = posthouse_mime::utf7::decode(name).unwrap_or_else(|| name.to_owned());
        let unprefixed = below_inbox(&name, '.').map(|rest| rest.replace('.', "/"));
        let candidates = [Some(name.clone()), Some(name.replace('.', "/")), unprefixed];
        candidates.iter().flatten().find_map(|name| find_by_imap_name(folders, name))
    })
}

fn find_by_imap_name<'a>(folders: &'a [Folder], name: &str) -> Option<&'a Folder> {
    mail_folders(folders).find(|folder| folder.name == name).or_else(|| {
        let wanted = canonical_name(name);
        mail_folders(folders).find(|folder| canonical_name(&folder.name) == wanted)
    })
}

fn mail_folders(folders: &[Folder]) -> impl Iterator<Item = &Folder> {
    folders.iter().filter(|folder| folder.is_present() && folder.purpose.is_mail())
}

fn below_inbox(name: &str, separator: char) -> Option<&str> {
    let (first, rest) = name.split_once(separator)?;
    first.eq_ignore_ascii_case(INBOX).then_some(rest)
}

/// Returns the form in which IMAP compares names: NFC, with `INBOX` in upper case.
fn canonical_name(name: &str) -> String {
    match below_inbox(name, '/') {
        Some(rest) => format!("{INBOX}/{}", rest.nfc()),
        None if name.eq_ignore_ascii_case(INBOX) => INBOX.to_owned(),
        None => name.nfc().collect(),
    }
}

/// Returns the changes that make the owner's rules follow a renamed folder and its
/// subfolders. Scripts that were written by hand are never modified.
pub fn follow_folder_rename(
    owner: AccountId,
    scripts: Vec<StoredScript>,
    from: &str,
    to: &str,
) -> Vec<Change> {
    let updated = scripts.into_iter().filter_map(|script| {
        let text = UserRules::from_script(&script.text)?.with_renamed_folder(from, to)?;
        Some(StoredScript { text: text.generate().ok()?, ..script }.put(owner.0))
    });
    updated.collect()
}

impl UserRules {
    /// Returns the rules with the new folder name, or `None` if no rule is affected.
    fn with_renamed_folder(mut self, from: &str, to: &str) -> Option<Self> {
        let from = canonical_name(from);
        // Renaming INBOX moves its messages and leaves the folder (RFC 9051 §6.3.6).
        if from == INBOX {
            return None;
        }
        let mut is_changed = false;
        for action in self.rules.iter_mut().flat_map(|rule| &mut rule.actions) {
            if let Action::Move(folder) | Action::Copy(folder) = action
                && let Some(rest) = canonical_name(folder.trim()).strip_prefix(&from)
                && (rest.is_empty() || rest.starts_with('/'))
            {
                *folder = format!("{to}{rest}");
                is_changed = true;
            }
        }
        is_changed.then_some(self)
    }
}

#[cfg(test)]
mod tests {
    use posthouse_store::FolderId;

    use super::*;
    use crate::rules::UserRule;

    fn folder(name: &str, purpose: FolderUse, uid_validity: u32) -> Folder {
        Folder {
            id: FolderId(1),
            name: name.to_owned(),
            purpose,
            subscribed: true,
            uid_validity,
            uid_next: Default::default(),
            highest_modseq: Default::default(),
            exists: 0,
            unseen: 0,
            deleted: 0,
            size: 0,
        }
    }

    #[test]
    fn targets_resolve_as_in_imap_and_as_on_other_servers() {
        let names = ["INBOX", "INBOX/Orders", "Café", "Lists/Rust", "v1.2", "v1/2", "Old"];
        let mut folders = names.map(|name| folder(name, FolderUse::None, 1)).to_vec();
        folders.push(folder("Spam", FolderUse::Junk, 1));
        folders.push(folder("Deleted", FolderUse::Archive, 0));
        for (name, special_use, create, want) in [
            ("inbox", None, false, Some("INBOX")),
            ("Inbox/Orders", None, true, Some("INBOX/Orders")),
            ("INBOX/orders", None, false, None),
            ("Cafe\u{301}", None, true, Some("Café")),
            ("Caf&AOk-", None, false, Some("Café")),
            ("INBOX.Orders", None, true, Some("INBOX/Orders")),
            ("INBOX.Lists.Rust", None, false, Some("Lists/Rust")),
            ("Lists.Rust", None, false, Some("Lists/Rust")),
            ("Lists.Rust", None, true, None),
            ("v1.2", None, false, Some("v1.2")),
            ("Deleted", None, false, None),
            ("Old", Some("\\junk"), false, Some("Spam")),
            ("Old", Some("\\Archive"), false, Some("Old")),
        ] {
            let special_use = special_use.map(str::to_owned);
            let target = FileIntoTarget { name: name.into(), special_use, create };
            assert_eq!(target.find(&folders).map(|one| one.name.as_str()), want, "{target:?}");
        }
    }

    #[test]
    fn rules_follow_a_renamed_folder_and_its_subfolders() {
        let rules = |name: &str| {
            let actions = vec![Action::Move(name.into()), Action::Copy(name.into())];
            let rules = vec![UserRule { actions, ..UserRule::default() }];
            UserRules { rules, ..UserRules::default() }
        };
        for (target, from, want) in [
            ("Bills", "Bills", Some("New")),
            ("Bills/2026", "Bills", Some("New/2026")),
            ("Inbox/Cafe\u{301}", "INBOX/Café", Some("New")),
            ("Bills 2", "Bills", None),
            ("INBOX/Bills", "inbox", None),
        ] {
            assert_eq!(rules(target).with_renamed_folder(from, "New"), want.map(rules), "{target}");
        }
    }
}
