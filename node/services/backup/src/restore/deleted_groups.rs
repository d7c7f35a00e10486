//! Restores a local group, mailing list or alias that was deleted after a restore point.
//!
//! It gets its id and its own documents back, such as its sender restrictions and subscribers. The
//! rights that it granted are not restored, because they may have been the reason for the deletion.

use std::{path::Path, sync::Arc};

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Change, Directory, DocumentSpace, GroupInfo,
    Rights, name,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{
    invalid,
    saved_directory::{SavedDirectory, read_database},
};
use crate::{BackupError, Repository, RestorePoint, Result};

/// The documents of a group that give its members a right.
const RIGHTS: [DocumentSpace; 3] =
    [DocumentSpace::ArchiveRight, DocumentSpace::Proxy, DocumentSpace::SendAs];

/// The type of a deleted account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeletedGroupKind {
    Group,
    MailingList,
    Alias,
}

/// A deleted group, mailing list or alias, as it would be restored.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeletedGroup {
    /// The account id.
    pub id: Uuid,
    /// The type of the account.
    pub kind: DeletedGroupKind,
    /// The name, with its domain if that still exists.
    pub name: String,
    /// The direct members of a group, or the targets of an alias.
    pub members: Vec<String>,
    /// The number of a mailing list's subscribers, who are restored in addition to `members`.
    pub subscribers: usize,
    /// The members or targets that are left out, because they have been deleted too.
    pub deleted_members: Vec<String>,
    /// The groups that it was a member of. These memberships are not restored.
    pub former_groups: Vec<String>,
    /// Whether the group granted administrative rights. They are not restored.
    pub had_rights: bool,
}

/// The groups, mailing lists and aliases of a restore point that no longer exist.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeletedGroupList {
    /// The accounts, sorted by name.
    pub items: Vec<DeletedGroup>,
}

/// Compares the groups and aliases of a restore point with the directory.
pub struct DeletedGroups {
    directory: Directory,
    saved: SavedDirectory,
    point: u64,
}

fn is_deleted(directory: &Directory, saved: &Account) -> bool {
    matches!(saved.kind, AccountKind::Group(_) | AccountKind::Alias(_))
        && saved.origin == AccountOrigin::Local
        && directory.account(saved.id).is_none()
}

impl DeletedGroups {
    /// Reads the directory of a restore point, using a temporary folder within `scratch`.
    pub async fn load(
        directory: &Directory,
        repository: &Repository,
        point: &RestorePoint,
        scratch: &Path,
    ) -> Result<Self> {
        let live = directory.clone();
        let read = move |path: &Path| {
            SavedDirectory::read_selected(path, |saved| is_deleted(&live, saved))
        };
        let folder = scratch.join(Uuid::new_v4().to_string());
        let saved = read_database(repository, point, &folder, read).await?;
        Ok(Self { directory: directory.clone(), saved, point: point.info.id })
    }

    /// Previews the restore of each deleted account.
    pub fn list(&self) -> DeletedGroupList {
        let deleted =
            self.saved.accounts.values().filter(|saved| is_deleted(&self.directory, saved));
        let mut items: Vec<_> = deleted.map(|saved| self.plan(saved).1).collect();
        items.sort_by(|a, b| a.name.cmp(&b.name));
        DeletedGroupList { items }
    }

    /// Returns the change that restores an account. The directory rejects it if the domain no
    /// longer exists, or if an address is in use.
    pub fn restore(&self, id: Uuid) -> Result<(Change, DeletedGroup)> {
        let saved = self.saved.accounts.get(&AccountId(id));
        let saved = saved
            .filter(|saved| is_deleted(&self.directory, saved))
            .ok_or(BackupError::NotFound("deleted group or alias in this restore point"))?;
        let (account, view) = self.plan(saved);
        if view.kind == DeletedGroupKind::Alias && view.members.is_empty() {
            return Err(invalid(
                "id",
                "all targets of the alias were deleted: create it again with a new target",
            ));
        }
        if self.has_successor(saved) {
            return Err(invalid(
                "id",
                format!("{} has been created again: rename or delete that one first", view.name),
            ));
        }
        if let Some(rival) = self.directory.rival_owners(&account).first()
            && let Some(owner) = self.directory.account(rival.account)
        {
            let kind =
                if matches!(owner.kind, AccountKind::Alias(_)) { "alias" } else { "account" };
            let text = format!(
                "{} belongs to the {kind} {} now: free the address first",
                self.directory.full_address(&rival.address),
                self.qualified_name(&owner)
            );
            return Err(invalid("id", text));
        }
        let mut changes = vec![Change::PutAccount(Box::new(account))];
        changes.extend(self.directory.revoke_grants(saved.id));
        changes.extend(self.directory.revoke_named_sender(saved.id));
        for &space in DocumentSpace::ALL.iter().filter(|space| !RIGHTS.contains(space)) {
            changes.extend(self.saved.documents(space, id.as_bytes()).into_iter().map(
                |(rest, text)| Change::PutDocument {
                    space,
                    key: [id.as_bytes(), rest].concat(),
                    value: Some(text.to_owned()),
                },
            ));
        }
        changes.push(Change::Audit(format!(
            "restored {} from restore point {}",
            view.name, self.point
        )));
        Ok((Change::All(changes), view))
    }

    fn has_successor(&self, saved: &Account) -> bool {
        let entries = self.directory.entries_by_name(saved.domain, &saved.name);
        let mut named = entries.iter().filter_map(|entry| entry.account());
        named.any(|live| std::mem::discriminant(&live.kind) == std::mem::discriminant(&saved.kind))
    }

    /// Returns the account as it would be restored, and its description.
    fn plan(&self, saved: &Account) -> (Account, DeletedGroup) {
        let count = |space| self.saved.documents(space, saved.id.0.as_bytes()).len();
        let has_member = |group: &&Account| matches!(&group.kind, AccountKind::Group(info) if info.members.contains(&saved.id));
        let mut view = DeletedGroup {
            id: saved.id.0,
            kind: match saved.kind {
                AccountKind::Alias(_) => DeletedGroupKind::Alias,
                _ if count(DocumentSpace::MailingList) > 0 => DeletedGroupKind::MailingList,
                _ => DeletedGroupKind::Group,
            },
            name: self.qualified_name(saved),
            members: Vec::new(),
            subscribers: count(DocumentSpace::ListMember),
            deleted_members: Vec::new(),
            former_groups: self
                .saved
                .accounts
                .values()
                .filter(has_member)
                .map(|group| self.qualified_name(group))
                .collect(),
            had_rights: false,
        };
        view.former_groups.sort();
        let mut account =
            Account { changed: self.directory.environment().clock.now(), ..saved.clone() };
        match &mut account.kind {
            AccountKind::Group(info) => self.plan_group(info, &mut view),
            AccountKind::Alias(info) => {
                for target in &info.targets {
                    match self.current_target(saved, target) {
                        Some(current) => view.members.push(current),
                        None => view.deleted_members.push(target.clone()),
                    }
                }
                info.targets.clone_from(&view.members);
            }
            _ => {}
        }
        (account, view)
    }

    fn plan_group(&self, info: &mut GroupInfo, view: &mut DeletedGroup) {
        view.had_rights = std::mem::take(&mut info.rights) != Rights::None;
        info.members.retain(|id| {
            let saved = self.saved.accounts.get(id);
            let live = saved.and_then(|saved| self.live(saved));
            match &live {
                Some(live) => view.members.push(self.qualified_name(live)),
                None => view.deleted_members.push(
                    saved.map_or_else(|| id.0.to_string(), |saved| self.qualified_name(saved)),
                ),
            }
            live.is_some()
        });
    }

    /// Returns the current state of a saved account. An account that was attached to a retained
    /// mailbox has the same id but may be a different person, so the creation time must match too.
    fn live(&self, saved: &Account) -> Option<Arc<Account>> {
        self.directory.account(saved.id).filter(|live| live.created == saved.created)
    }

    /// Returns the address that now reaches the recipient of an alias target, or `None` if that
    /// account was deleted. The saved address itself may since have been given to somebody else.
    fn current_target(&self, alias: &Account, target: &str) -> Option<String> {
        let owners: Vec<_> = self
            .saved
            .accounts
            .values()
            .filter(|one| self.has_address(one, alias, target))
            .collect();
        if owners.is_empty() {
            return Some(target.to_owned());
        }
        let live: Vec<_> = owners.into_iter().filter_map(|owner| self.live(owner)).collect();
        if live.iter().any(|owner| self.has_address(owner, alias, target)) {
            return Some(target.to_owned());
        }
        live.iter().find_map(|owner| self.directory.address_of(owner))
    }

    /// Returns whether a target of `alias` is the name or an address of `account`.
    fn has_address(&self, account: &Account, alias: &Account, target: &str) -> bool {
        let locate = |owner: &Account, address: &str| match name::split(address) {
            Some((local, host)) => Some((local, self.directory.domain_by_name(&host)?.id)),
            None => Some((address.to_owned(), owner.domain)),
        };
        let Some(wanted) = locate(alias, target) else { return false };
        let mut addresses = account.addresses.iter().chain([&account.name]);
        addresses.any(|address| locate(account, address).as_ref() == Some(&wanted))
    }

    fn qualified_name(&self, account: &Account) -> String {
        match self.directory.domains().iter().find(|domain| domain.id == account.domain) {
            Some(domain) => format!("{}@{}", account.name, domain.name),
            None => account.name.clone(),
        }
    }
}
