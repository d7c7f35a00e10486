//! Determines which known accounts the plan for some entries depends on. Whatever the planner looks
//! up among the known accounts must be mentioned here.

use posthouse_directory::SyncScope;

use super::{PlanConfig, ReadResult, username};
use crate::mapped::{MappedEntry, MappedKind, MappedUser, MemberRef};

/// Returns what the entries mention, or `None` if the plan depends on all accounts. Removals are
/// weighed against all of them, and accounts are not indexed by DN. Directories other than Active
/// Directory also need the DNs to recognise an entry whose key attribute has changed.
pub(super) fn scope_of(config: &PlanConfig, read: &ReadResult) -> Option<SyncScope> {
    let may_remove = read.is_full || read.listed_keys.is_some() || !read.deleted.is_empty();
    if may_remove || config.netbios.is_empty() {
        return None;
    }
    let netbios = config.netbios.to_ascii_lowercase();
    let mut scope = SyncScope::default();
    for entry in read.entries.iter() {
        let members: &[MemberRef] = match &entry.kind {
            MappedKind::Group { members, .. } => members,
            _ => &[],
        };
        for reference in members.iter().chain(entry.mail.references()) {
            match reference {
                MemberRef::Key(key) => scope.referenced_keys.push(key.clone()),
                MemberRef::Account(_) => {}
                MemberRef::Dn(_) | MemberRef::Login(_) => return None,
            }
        }
        if let MappedKind::User(user) = &entry.kind {
            for name in wanted_names(config, user, &entry) {
                scope.logins.extend([format!("{netbios}\\{name}"), format!("{name}@{netbios}")]);
            }
        }
        scope.addresses.extend(entry.addresses);
        scope.read_keys.push(entry.key);
    }
    Some(scope)
}

/// Returns the names that a user gets only if they are not the login name of another user.
fn wanted_names(config: &PlanConfig, user: &MappedUser, entry: &MappedEntry) -> Vec<String> {
    let principals = user.principals.iter().filter_map(|one| one.rsplit_once('@'));
    let mut names: Vec<String> = principals.map(|(prefix, _)| prefix.to_lowercase()).collect();
    names.extend(user.principal_name.rsplit_once('@').map(|(prefix, _)| prefix.to_owned()));
    names.extend(user.additional_logins.iter().cloned());
    let mut renamed = entry.clone();
    config.renames.apply(&mut renamed.addresses);
    names.extend(username::candidates(config, user, &renamed));
    names
}
