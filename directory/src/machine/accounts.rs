//! Applies changes to accounts.

use posthouse_cluster::Timestamp;
use rusqlite::params;

use super::{
    context::{CommandContext, CommandResult},
    domains::qualified_name,
    rows, validate,
};
use crate::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, ChangeRefusedError,
    DeletedDeviceUser, DocumentSpace, Feature, PasswordVerifier, Rights, audit,
    claim::{is_mapped, mail_key},
};

fn not_found() -> ChangeRefusedError {
    ChangeRefusedError::NotFound("account".into())
}

impl CommandContext<'_> {
    /// Returns the account, or refuses the change if it does not exist.
    pub(super) fn require_account(&self, id: AccountId) -> CommandResult<Account> {
        rows::account(self.db, id)?.ok_or_else(|| not_found().into())
    }

    /// Applies [`crate::Change::PutAccount`].
    pub(super) fn put_account(
        &mut self,
        mut account: Account,
        site: Option<&str>,
    ) -> CommandResult<()> {
        if rows::domain(self.db, account.domain)?.is_none() {
            return Err(ChangeRefusedError::NotFound("domain".into()).into());
        }
        self.check_old_alias_name(&account)?;
        validate::validate_account(&mut account, self.db)?;
        let before = rows::account(self.db, account.id)?;
        self.check_origin(&account)?;
        if let Some(before) = &before {
            self.inherit_fields(before, &mut account)?;
            if is_mapped(&account) {
                self.record_extra_addresses(before, &account)?;
                if account.state != before.state {
                    account.state = self.switch_state(before, account.state)?;
                }
            }
        } else {
            self.assign_store(&mut account, site)?;
        }
        self.check_gained_addresses(before.as_ref(), &account)?;
        self.write_account(before.as_ref(), account)
    }

    /// Applies [`crate::Change::IfUnchanged`].
    pub(super) fn check_unchanged(
        &self,
        account: AccountId,
        changed: Timestamp,
    ) -> CommandResult<()> {
        match rows::account(self.db, account)? {
            Some(present) if present.changed == changed => Ok(()),
            _ => Err(ChangeRefusedError::ConcurrentModification.into()),
        }
    }

    /// Applies [`crate::Change::EditMembers`].
    pub(super) fn edit_members(
        &mut self,
        group: AccountId,
        add: &[AccountId],
        remove: &[AccountId],
    ) -> CommandResult<()> {
        let before = self.require_account(group)?;
        let mut account = before.clone();
        let AccountKind::Group(info) = &mut account.kind else {
            return Err(ChangeRefusedError::NotFound("group".into()).into());
        };
        if self.has_document(DocumentSpace::DynamicGroup, group.0.as_bytes())? {
            let text = "the members of a dynamic group follow from its condition";
            return Err(ChangeRefusedError::Invalid(text.into()).into());
        }
        info.edit(add, remove);
        validate::validate_fields(&mut account, self.db)?;
        self.write_account(Some(&before), account)
    }

    /// Refuses the account if another account is already mapped from the same source key.
    fn check_origin(&self, account: &Account) -> CommandResult<()> {
        let AccountOrigin::Mapped { source, key, .. } = &account.origin else { return Ok(()) };
        match rows::mapped(self.db, *source, key)? {
            Some(other) if other != account.id => {
                let text = "another account is already mapped from this directory entry";
                Err(ChangeRefusedError::Invalid(text.into()).into())
            }
            _ => Ok(()),
        }
    }

    /// Copies the fields that an updated account inherits from its previous version: the password,
    /// the creation time, the store and, for a renamed user, the old address.
    pub(super) fn inherit_fields(
        &self,
        before: &Account,
        account: &mut Account,
    ) -> CommandResult<()> {
        if std::mem::discriminant(&before.kind) != std::mem::discriminant(&account.kind) {
            let text = "the type of an account (user, group, contact, alias) cannot be changed";
            return Err(ChangeRefusedError::Invalid(text.into()).into());
        }
        account.created = before.created;
        let moved = before.domain != account.domain;
        if let (AccountKind::User(old), AccountKind::User(new)) = (&before.kind, &mut account.kind)
        {
            if new.password.is_none() && account.origin == AccountOrigin::Local {
                new.password.clone_from(&old.password);
            }
            // Only a mailbox move changes the store.
            new.store = old.store;
            if (moved || before.name != account.name) && crate::name::local(&before.name).is_some()
            {
                self.keep_old_address(before, account)?;
            }
        }
        Ok(())
    }

    /// Keeps the old address of a renamed user as a secondary address. If it was the primary
    /// address, the new name replaces it.
    fn keep_old_address(&self, before: &Account, account: &mut Account) -> CommandResult<()> {
        let old = match before.domain == account.domain {
            true => before.name.clone(),
            false => qualified_name(self.db, before)?,
        };
        let old_key = Some(mail_key(before.domain, &before.name));
        let compares_keys = self.supports(Feature::AddressOwners)?;
        let domain = account.domain;
        let is_old = |text: &String| {
            *text == old || (compares_keys && self.address_key(text, domain) == old_key)
        };
        let first = account.addresses.first();
        if first.is_none_or(is_old) {
            // A domain alias in the primary address is kept.
            let host = first.and_then(|first| first.rsplit_once('@'));
            let primary = match host.filter(|_| before.domain == domain) {
                Some((_, host)) => format!("{}@{host}", account.name),
                None => account.name.clone(),
            };
            account.addresses.insert(0, primary);
        }
        if !account.addresses.iter().any(is_old) {
            account.addresses.push(old);
        }
        let mut seen = std::collections::BTreeSet::new();
        account.addresses.retain(|a| seen.insert(a.clone()));
        Ok(())
    }

    /// Records the addresses that an administrator added to a mapped account, so that the next sync
    /// preserves them.
    fn record_extra_addresses(&mut self, before: &Account, account: &Account) -> CommandResult<()> {
        let extra = rows::extra_addresses(self.db, account.id)?;
        let is_extra = |a: &&String| extra.contains(a) || !before.addresses.contains(a);
        let extra: Vec<String> = account.addresses.iter().filter(is_extra).cloned().collect();
        rows::put_extra_addresses(self.db, account.id, &extra)?;
        let added = extra.into_iter().filter(|address| !before.addresses.contains(address));
        self.reserve(account, &Vec::from_iter(added))
    }

    /// Writes a normalised account with its claims and its audit entry. Refuses names and addresses
    /// that belong to another account.
    pub(super) fn write_account(
        &mut self,
        before: Option<&Account>,
        mut account: Account,
    ) -> CommandResult<()> {
        self.update_claims(&account)?;
        self.keep_name_primary(before, &account)?;
        self.put_photo(&mut account)?;
        super::certificates::store(self.db, before, &mut account)?;
        self.save_account(before, account)
    }

    pub(super) fn save_account(
        &mut self,
        before: Option<&Account>,
        mut account: Account,
    ) -> CommandResult<()> {
        if let Some(before) = before {
            account.changed = before.changed;
            if *before == account {
                return Ok(());
            }
        } else {
            account.created = self.at;
        }
        account.changed = self.at;
        // Converting between a personal and a shared mailbox drops all delegates, because the
        // grants differ: a person's delegates may send on that person's behalf, whereas the
        // delegates of a shared mailbox have full access.
        if before.is_some_and(|before| before.is_shared_mailbox() != account.is_shared_mailbox()) {
            self.drop_documents(|space| space == DocumentSpace::Delegate, account.id.0.as_bytes())?;
        }
        self.note_account(before, Some(&account))?;
        rows::put_account(self.db, &account)?;
        self.audit_account(before, &account)?;
        self.effect.accounts.insert(account.id);
        Ok(())
    }

    fn put_photo(&mut self, account: &mut Account) -> CommandResult<()> {
        let id = account.id.0;
        let Some(person) = account.person_mut() else { return Ok(()) };
        let written = match person.photo.take() {
            None => 0,
            Some(jpeg) if jpeg.is_empty() => {
                let sql = "delete from photo where account = ?";
                self.db.prepare_cached(sql)?.execute([id.as_bytes()])?
            }
            Some(jpeg) => {
                let sql = "insert into photo (account, jpeg) values (?, ?) on conflict (account)
                           do update set jpeg = excluded.jpeg where jpeg <> excluded.jpeg";
                self.db.prepare_cached(sql)?.execute(params![id.as_bytes(), jpeg])?
            }
        };
        self.effect.is_altered |= written > 0;
        Ok(())
    }

    /// Applies [`crate::Change::RemoveAccount`].
    pub(super) fn remove_account(&mut self, id: AccountId) -> CommandResult<()> {
        let account = self.require_account(id)?;
        let name = qualified_name(self.db, &account)?;
        self.note_account(Some(&account), None)?;
        let sql = "select grp from member where member = ?";
        for group in rows::query_ids(self.db, sql, [id.0.as_bytes()])? {
            self.drop_member(group, id)?;
        }
        self.fail_open_move(id)?;
        self.retain_mailbox(&account)?;
        let released = self.claims_of(id)?;
        self.note_owners(&released)?;
        self.forget_problems(id)?;
        rows::remove_account(self.db, id)?;
        self.drop_account_documents(&account, &name)?;
        self.effect.accounts.insert(id);
        self.effect.claims_released = true;
        let text = format!("removed {} {name}", audit::kind_name(&account));
        self.audit_object(text, &name, [Some(&account), None])
    }

    /// Removes the documents of a removed account, except those that its devices need for their wipe.
    fn drop_account_documents(&mut self, account: &Account, name: &str) -> CommandResult<()> {
        let id = account.id.0.as_bytes();
        if !self.supports(Feature::DevicesOutliveUser)?
            || self.document_keys(DocumentSpace::Device, id)?.is_empty()
        {
            return self.drop_documents(DocumentSpace::is_keyed_by_account, id);
        }
        let record = DeletedDeviceUser::new(account, name.to_owned(), self.at);
        self.save_document(account.id, Some(&record))?;
        self.drop_documents(
            |space| space.is_keyed_by_account() && !space.outlives_device_user(),
            id,
        )
    }

    fn drop_member(&mut self, group: AccountId, member: AccountId) -> CommandResult<()> {
        let Some(mut account) = rows::account(self.db, group)? else { return Ok(()) };
        if let AccountKind::Group(group) = &mut account.kind {
            group.members.retain(|m| *m != member);
        }
        rows::put_account(self.db, &account)?;
        self.effect.accounts.insert(group);
        Ok(())
    }

    /// Applies [`crate::Change::SetPassword`].
    pub(super) fn set_password(
        &mut self,
        id: AccountId,
        verifier: PasswordVerifier,
    ) -> CommandResult<()> {
        let mut account = self.require_account(id)?;
        let local = account.origin == AccountOrigin::Local;
        match &mut account.kind {
            AccountKind::User(user) if local => user.password = Some(verifier),
            _ => {
                let text = "a password can be set only for a local user";
                return Err(ChangeRefusedError::Invalid(text.into()).into());
            }
        }
        account.changed = self.at;
        rows::put_account(self.db, &account)?;
        self.effect.accounts.insert(id);
        let label = qualified_name(self.db, &account)?;
        let text = format!("set the password of user {label}");
        self.audit_object(text, &label, [Some(&account), Some(&account)])
    }

    /// Applies [`crate::Change::SetState`].
    pub(super) fn set_state(&mut self, id: AccountId, state: AccountState) -> CommandResult<()> {
        validate::validate_state(&state)?;
        let before = self.require_account(id)?;
        let mut account = before.clone();
        account.state = self.switch_state(&before, state)?;
        self.write_account(Some(&before), account)
    }

    /// Applies [`crate::Change::SetPublished`]. Address claims are not checked, because an address
    /// that was stored before the domains last changed may belong to another account, and that
    /// conflict must not block this change.
    pub(super) fn set_published(&mut self, id: AccountId, published: bool) -> CommandResult<()> {
        let before = self.require_account(id)?;
        self.save_account(Some(&before), Account { published, ..before.clone() })
    }

    /// Applies [`crate::Change::SetRights`].
    pub(super) fn set_rights(&mut self, id: AccountId, rights: Rights) -> CommandResult<()> {
        let before = self.require_account(id)?;
        let mut account = before.clone();
        match &mut account.kind {
            AccountKind::User(user) => user.rights = rights,
            AccountKind::Group(group) => group.rights = rights,
            AccountKind::Contact(_) | AccountKind::Alias(_) | AccountKind::Resource(_) => {
                let text = "only users and groups can have administrator rights";
                return Err(ChangeRefusedError::Invalid(text.into()).into());
            }
        }
        self.write_account(Some(&before), account)
    }
}
