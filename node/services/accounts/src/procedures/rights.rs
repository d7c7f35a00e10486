//! Reviews the rights that others have in a user's mailbox, and those that the user has elsewhere.

use std::collections::{BTreeMap, HashMap};

use posthouse_api_types::AccessKind;
use posthouse_directory::{
    AccountId, AccountKind, AccountOrigin, Change, Delegate, DocumentSpace, Publication, Rights,
    Share,
};
use posthouse_store::{MailboxId, Property};
use uuid::Uuid;

use super::{Case, Found, Remedy};
use crate::{FOREIGN_ACCOUNT, account, removal::address_or_name, resource_managers};

impl Case<'_> {
    /// Returns the user's delegates, shares and published calendars.
    pub(super) async fn granted_rights(&self) -> Vec<Found> {
        let directory = &self.admin.directory;
        let owner = self.user.id;
        let folders = self.folder_names().await;
        let folder_name = |id: u64| folders.get(&id).cloned().unwrap_or_else(|| format!("#{id}"));
        let mut all = Vec::new();
        for delegate in directory.delegates_of(owner) {
            let remedy = Remedy::Directory(vec![Delegate { owner, delegate }.set(false)]);
            all.extend(
                self.granted_to(Found::new(AccessKind::Delegate, delegate, remedy), delegate),
            );
        }
        for Share { folder, grantee, access, .. } in directory.shares_of(owner) {
            let remedy = Remedy::Directory(vec![Share::set(owner, folder, grantee, None)]);
            let found = Found::new(AccessKind::Share, (folder, grantee, access), remedy);
            all.extend(self.granted_to(found.named(folder_name(folder)), grantee));
        }
        for (key, _) in directory.documents(DocumentSpace::Publication, owner.0.as_bytes()) {
            let Some(folder) = key.last_chunk().copied().map(u64::from_be_bytes) else { continue };
            let remedy = Remedy::Directory(vec![Publication::set(owner, folder, None)]);
            let mut found = Found::new(AccessKind::PublishedCalendar, folder, remedy);
            found.entry.external = true;
            all.push(found.named(folder_name(folder)));
        }
        all
    }

    /// Names the grantee. Returns `None` for a removed account, which has no access.
    fn granted_to(&self, mut found: Found, grantee: AccountId) -> Option<Found> {
        let name = match self.admin.caller.is_foreign(&self.admin.directory, grantee) {
            true => FOREIGN_ACCOUNT.to_owned(),
            false => self.admin.directory.sharee_name(grantee)?,
        };
        found.entry.addresses = vec![name];
        Some(found)
    }

    /// Returns the names of the folders that can be read now. All folders together have no name.
    async fn folder_names(&self) -> HashMap<u64, String> {
        let mailbox = self.stores.mailbox(MailboxId(self.user.id.0));
        let mut names = HashMap::from([(Share::ALL, String::new())]);
        let Ok(mail) = mailbox.folders().await else { return names };
        names.extend(mail.into_iter().map(|folder| (folder.id.0, folder.name)));
        for folder in mailbox.object_folders(None).await.unwrap_or_default() {
            let name = folder.property(Property::NAME).unwrap_or(&folder.slug);
            names.insert(folder.id.0, name.to_owned());
        }
        names
    }

    /// Returns the user's administrative rights, local groups and access to other mailboxes, as far
    /// as the caller can see them.
    pub(super) fn held_rights(&self) -> Vec<Found> {
        let directory = &self.admin.directory;
        let mut all = Vec::new();
        let current = directory.account(self.user.id);
        if current.is_some_and(|now| now.user().is_some_and(|user| user.rights != Rights::None)) {
            all.push(Found::new(
                AccessKind::AdministrativeRights,
                "",
                Remedy::AdministrativeRights,
            ));
        }
        for id in directory.memberships(self.user.id) {
            let Ok(group) = account::find(self.admin, "group", id.0) else { continue };
            let AccountKind::Group(info) = &group.kind else { continue };
            // A disabled user leaves dynamic groups without any change to them.
            let is_editable =
                group.origin == AccountOrigin::Local && !directory.is_dynamic_group(id);
            if is_editable && info.members.contains(&self.user.id) {
                let found = Found::new(AccessKind::Group, id, Remedy::Group(id));
                all.push(found.named(group.display_name_or_login()));
            }
        }
        for (id, changes) in self.revocations_by_owner() {
            let owner = directory.account(id).filter(|one| self.admin.caller.can_see(one.domain));
            let Some(owner) = owner else { continue };
            let found = Found::new(AccessKind::OtherMailbox, id, Remedy::Directory(changes));
            all.push(found.named(address_or_name(directory, &owner)));
        }
        all
    }

    /// Returns the changes that revoke the shares, delegations and manager roles that name the user.
    fn revocations_by_owner(&self) -> BTreeMap<AccountId, Vec<Change>> {
        let mut all = BTreeMap::from_iter(resource_managers::revocations(self.admin, self.user.id));
        // The keys of both spaces begin with the owner and end with the grantee.
        for space in [DocumentSpace::Share, DocumentSpace::Delegate] {
            let keys = self.admin.directory.documents(space, &[]).into_iter().map(|(key, _)| key);
            for key in keys.filter(|key| key.ends_with(self.user.id.0.as_bytes())) {
                let Some(owner) = key.first_chunk().copied().map(Uuid::from_bytes) else {
                    continue;
                };
                let change = Change::PutDocument { space, key, value: None };
                all.entry(AccountId(owner)).or_default().push(change);
            }
        }
        all
    }
}
