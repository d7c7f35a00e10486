//! Derives the events of a command by comparing the state before and after it, so that they do not
//! depend on the route of a change, and a step that the same command undoes is no event.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    context::{CommandContext, CommandResult},
    domains::qualified_name,
    rows,
};
use crate::{
    Account, AccountId, AccountKind, AccountState, BackupEnd, Delegate, DocumentKey, DocumentSpace,
    EventAccount, EventFact, EventPermission, PermissionAction, PermissionChange, Rights, SendAs,
    Share, account::own_rights, audit, shares,
};

type Roles = BTreeMap<AccountId, Rights>;

/// What the objects that a command has touched were before it.
#[derive(Debug, Default)]
pub(crate) struct EventNotes {
    /// Whether each account was enabled, or `None` if it did not exist.
    was_enabled: BTreeMap<AccountId, Option<bool>>,
    removed: BTreeMap<AccountId, EventAccount>,
    /// The roles of all users, if the command may have changed one.
    roles: Option<Roles>,
    grants: BTreeMap<(DocumentSpace, Vec<u8>), Option<String>>,
    backups: Vec<BackupEnd>,
}

/// The meaning of a document's key.
struct Grant {
    permission: EventPermission,
    holder: AccountId,
    owner: Option<AccountId>,
}

impl Grant {
    fn of_document(space: DocumentSpace, key: &[u8]) -> Option<Self> {
        let (permission, holder, owner) = match space {
            DocumentSpace::ArchiveRight => {
                (EventPermission::ArchiveSearch, AccountId::decode(key)?, None)
            }
            DocumentSpace::Proxy => {
                (EventPermission::ServiceAccount, AccountId::decode(key)?, None)
            }
            DocumentSpace::SendAs => {
                let group = AccountId::decode(key)?;
                (EventPermission::SendAs, group, Some(group))
            }
            DocumentSpace::Delegate => {
                let Delegate { owner, delegate } = Delegate::from_key(key)?;
                (EventPermission::Delegate, delegate, Some(owner))
            }
            DocumentSpace::Share => {
                let (owner, _, grantee) =
                    shares::parse_key(key).filter(|(_, folder, _)| *folder == Share::ALL)?;
                (EventPermission::MailboxAccess, grantee, Some(owner))
            }
            _ => return None,
        };
        Some(Self { permission, holder, owner })
    }

    /// Returns the document unless it grants nothing.
    fn in_force(&self, document: Option<String>) -> Option<String> {
        document.filter(|json| {
            self.permission != EventPermission::SendAs
                || serde_json::from_str::<SendAs>(json).is_ok_and(|send_as| send_as.members)
        })
    }
}

fn is_enabled(account: &Account) -> bool {
    account.state == AccountState::Enabled
}

impl CommandContext<'_> {
    /// Must precede the write of an account, or its removal, for which `after` is `None`.
    pub(super) fn note_account(
        &mut self,
        before: Option<&Account>,
        after: Option<&Account>,
    ) -> CommandResult<()> {
        let Some(account) = after.or(before) else { return Ok(()) };
        self.effect.events.was_enabled.entry(account.id).or_insert(before.map(is_enabled));
        if after.is_none() {
            let removed = self.event_account(account)?;
            self.effect.events.removed.insert(account.id, removed);
        }
        let [old, new] = [before, after].map(|one| one.map_or(Rights::None, own_rights));
        if self.effect.events.roles.is_none()
            && (old != new
                || self.granted_rights(account)? != Rights::None
                // A sync may store a group in an earlier batch than its new member.
                || (before.is_none() && self.is_group_member(account.id)?))
        {
            self.note_roles()?;
        }
        Ok(())
    }

    pub(super) fn is_group_member(&self, id: AccountId) -> CommandResult<bool> {
        let sql = "select grp from member where member = ? limit 1";
        Ok(!rows::query_ids(self.db, sql, [id.0.as_bytes()])?.is_empty())
    }

    /// Must precede the write or removal of a document.
    pub(super) fn note_document(&mut self, space: DocumentSpace, key: &[u8]) -> CommandResult<()> {
        if space == DocumentSpace::DynamicGroup {
            return self.note_roles();
        }
        if Grant::of_document(space, key).is_some() {
            let old = rows::document(self.db, space, key)?;
            self.effect.events.grants.entry((space, key.to_vec())).or_insert(old);
        }
        Ok(())
    }

    /// Applies [`crate::Change::EndBackup`].
    pub(super) fn end_backup(&mut self, end: BackupEnd) -> CommandResult<()> {
        self.effect.events.backups.push(end);
        Ok(())
    }

    fn note_roles(&mut self) -> CommandResult<()> {
        // Finding the roles scans all accounts.
        if self.effect.events.roles.is_none() && !self.subscribers()?.is_empty() {
            self.effect.events.roles = Some(self.roles()?);
        }
        Ok(())
    }

    /// Queues the events of the command for the channels that subscribe to them.
    pub(super) fn write_events(&mut self) -> CommandResult<()> {
        self.close_event_queues()?;
        let EventNotes { was_enabled, removed, roles, grants, backups } =
            std::mem::take(&mut self.effect.events);
        if was_enabled.is_empty() && roles.is_none() && grants.is_empty() && backups.is_empty() {
            return Ok(());
        }
        let subscribers = self.subscribers()?;
        if subscribers.is_empty() {
            return Ok(());
        }
        let mut facts = self.account_facts(was_enabled, removed)?;
        if let Some(roles) = roles {
            facts.extend(self.role_facts(&roles)?);
        }
        for ((space, key), old) in grants {
            let change = self.permission_change(space, &key, old)?;
            facts.extend(change.map(EventFact::PermissionChanged));
        }
        facts.extend(backups.into_iter().map(EventFact::BackupEnded));
        self.queue_events(&subscribers, facts)
    }

    fn account_facts(
        &self,
        was_enabled: BTreeMap<AccountId, Option<bool>>,
        mut removed: BTreeMap<AccountId, EventAccount>,
    ) -> CommandResult<Vec<EventFact>> {
        // Removals come first, because another account may take over the name.
        let (mut removals, mut others) = (Vec::new(), Vec::new());
        for (id, was_enabled) in was_enabled {
            let Some(stored) = rows::account(self.db, id)? else {
                let existed = removed.remove(&id).filter(|_| was_enabled.is_some());
                removals.extend(existed.map(EventFact::AccountRemoved));
                continue;
            };
            let (account, enabled) = (self.event_account(&stored)?, is_enabled(&stored));
            match (was_enabled, enabled) {
                (None, _) => others.push(EventFact::AccountCreated { account, enabled }),
                (Some(true), false) => others.push(EventFact::AccountDisabled(account)),
                (Some(false), true) => others.push(EventFact::AccountEnabled(account)),
                (Some(_), _) => {}
            }
        }
        removals.append(&mut others);
        Ok(removals)
    }

    fn role_facts(&self, before: &Roles) -> CommandResult<Vec<EventFact>> {
        let after = self.roles()?;
        let mut facts = Vec::new();
        for id in BTreeSet::from_iter(before.keys().chain(after.keys())) {
            let [old, new] =
                [before, &after].map(|roles| roles.get(id).copied().unwrap_or_default());
            if old != new
                && let Some(account) = self.existing_account(*id)?
            {
                facts.push(EventFact::RoleChanged { account, old, new });
            }
        }
        Ok(facts)
    }

    /// Returns the users who have a role, by the rules of [`crate::Directory::rights`].
    fn roles(&self) -> CommandResult<Roles> {
        const { assert!(Rights::None as u8 == 0, "the column rights holds this number") };
        let holders = rows::query_ids(self.db, "select id from account where rights <> 0", [])?;
        let mut pending = Vec::from_iter(holders.into_iter().map(|id| (id, Rights::None)));
        let (mut users, mut groups) = (Roles::new(), Roles::new());
        while let Some((id, inherited)) = pending.pop() {
            let Some(account) = rows::account(self.db, id)? else { continue };
            let role = inherited.max(own_rights(&account));
            match &account.kind {
                AccountKind::User(_) => {
                    let known = users.entry(id).or_default();
                    *known = role.max(*known);
                }
                AccountKind::Group(group)
                    if is_enabled(&account)
                        && groups.get(&id) < Some(&role)
                        && !self.has_document(DocumentSpace::DynamicGroup, id.0.as_bytes())? =>
                {
                    groups.insert(id, role);
                    pending.extend(group.members.iter().map(|member| (*member, role)));
                }
                _ => {}
            }
        }
        Ok(users)
    }

    /// Returns `None` also if one of the accounts was removed, which has its own event.
    fn permission_change(
        &self,
        space: DocumentSpace,
        key: &[u8],
        old: Option<String>,
    ) -> CommandResult<Option<PermissionChange>> {
        let Some(grant) = Grant::of_document(space, key) else { return Ok(None) };
        let new = rows::document(self.db, space, key)?;
        let action = match (grant.in_force(old), grant.in_force(new)) {
            (old, new) if old == new => return Ok(None),
            (None, _) => PermissionAction::Granted,
            (_, None) => PermissionAction::Revoked,
            _ => PermissionAction::Changed,
        };
        let owner = grant.owner.map(|id| self.existing_account(id)).transpose()?;
        let (Some(account), None | Some(Some(_))) = (self.grantee(grant.holder)?, &owner) else {
            return Ok(None);
        };
        let (permission, owner) = (grant.permission, owner.flatten());
        Ok(Some(PermissionChange { permission, action, account, owner }))
    }

    /// Describes an account, or what [`Share::EVERYBODY`] or [`Share::domain`] stands for.
    fn grantee(&self, id: AccountId) -> CommandResult<Option<EventAccount>> {
        let (name, kind) = match rows::domain(self.db, crate::DomainId(id.0))? {
            Some(domain) => (domain.name, "domain"),
            None if id == Share::EVERYBODY => (String::new(), "everybody"),
            None => return self.existing_account(id),
        };
        Ok(Some(EventAccount { id, name, kind: kind.to_owned() }))
    }

    fn existing_account(&self, id: AccountId) -> CommandResult<Option<EventAccount>> {
        rows::account(self.db, id)?.map(|account| self.event_account(&account)).transpose()
    }

    fn event_account(&self, account: &Account) -> CommandResult<EventAccount> {
        let (name, kind) = (qualified_name(self.db, account)?, audit::kind_name(account));
        Ok(EventAccount { id: account.id, name, kind: kind.to_owned() })
    }
}
