//! Applies changes to accounts.

use posthouse_cluster::{MachineError, Timestamp};
use rusqlite::params;

use super::{
    check,
    domains::qualified,
    facts, rows,
    step::{Res, Step, Stop},
};
use crate::{
    Account, AccountId, ChangeRefusal, Kind, Origin, PasswordVerifier, Rights, State, audit,
    claim::{
        Claim, NAMES_LEVEL, Space, claims, given_places, implied_place, is_mapped, mail_key,
        mail_places, name_place,
    },
    name,
};

/// The cluster level from which alias names may contain special characters. Below it they are
/// refused, also when a log is replayed.
pub(crate) const SIGNS_LEVEL: u32 = 7;

/// Returns whether the account is an alias whose name is refused below [`MIN_LEVEL_SPECIAL_CHARS`].
pub(crate) fn has_signs(account: &Account) -> bool {
    matches!(account.kind, Kind::Alias(_)) && name::has_signs(&name::fold(&account.name))
}

fn not_found() -> ChangeRefusal {
    ChangeRefusal::NotFound("account".into())
}

impl Step<'_> {
    /// Returns the account, or refuses the change if it does not exist.
    pub(super) fn existing(&self, id: AccountId) -> Res<Account> {
        rows::account(self.db, id)?.ok_or_else(|| not_found().into())
    }

    /// Applies [`crate::Change::PutAccount`].
    pub(super) fn put_account(&mut self, mut account: Account, site: Option<&str>) -> Res<()> {
        if rows::domain(self.db, account.domain)?.is_none() {
            return Err(ChangeRefusal::NotFound("domain".into()).into());
        }
        if has_signs(&account) && facts::level(self.db)? < SIGNS_LEVEL {
            return Err(ChangeRefusal::BadName(account.name).into());
        }
        check::check(&mut account, self.db)?;
        let before = rows::account(self.db, account.id)?;
        self.check_origin(&account)?;
        if let Some(before) = &before {
            self.carry_over(before, &mut account)?;
            if is_mapped(&account) {
                self.note_kept(before, &account)?;
            }
        } else {
            self.place(&mut account, site)?;
        }
        self.leave_names(before.as_ref(), &account)?;
        self.write(before.as_ref(), account)
    }

    /// Refuses a new address that is the implicit address of a mapped user. A source may assign
    /// such an address to another account, but a local edit may not.
    fn leave_names(&self, before: Option<&Account>, account: &Account) -> Res<()> {
        // A local group shares an address with the user of that name.
        let beside = matches!(account.kind, Kind::Group(_)) && !is_mapped(account);
        if beside || facts::level(self.db)? < NAMES_LEVEL {
            return Ok(());
        }
        let had = before.map(|before| given_places(before, self.db)).unwrap_or_default();
        for place in given_places(account, self.db) {
            let claim = Claim { space: Space::UserName, key: mail_key(place.0, &place.1) };
            let owner = if had.contains(&place) { None } else { rows::claimant(self.db, &claim)? };
            if let Some(owner) = owner.filter(|owner| *owner != account.id) {
                return Err(self.taken(account, &claim, owner)?.into());
            }
        }
        Ok(())
    }

    /// Applies [`crate::Change::IfUnchanged`].
    pub(super) fn unchanged(&self, account: AccountId, changed: Timestamp) -> Res<()> {
        match rows::account(self.db, account)? {
            Some(present) if present.changed == changed => Ok(()),
            _ => Err(ChangeRefusal::ChangedMeanwhile.into()),
        }
    }

    /// Applies [`crate::Change::EditMembers`].
    pub(super) fn edit_members(
        &mut self,
        group: AccountId,
        add: &[AccountId],
        remove: &[AccountId],
    ) -> Res<()> {
        let before = self.existing(group)?;
        let mut account = before.clone();
        let Kind::Group(info) = &mut account.kind else {
            return Err(ChangeRefusal::NotFound("group".into()).into());
        };
        info.edit(add, remove);
        check::check_rest(&mut account, self.db)?;
        self.write(Some(&before), account)
    }

    /// Refuses the account if another account is already mapped from the same source key.
    fn check_origin(&self, account: &Account) -> Res<()> {
        let Origin::Mapped { source, key, .. } = &account.origin else { return Ok(()) };
        match rows::mapped(self.db, *source, key)? {
            Some(other) if other != account.id => {
                let text = "another account is mapped from this entry of the source already";
                Err(ChangeRefusal::Invalid(text.into()).into())
            }
            _ => Ok(()),
        }
    }

    /// Copies the fields that an updated account inherits from its previous version: the password,
    /// the creation time, the store and, for a renamed user, the old address.
    pub(super) fn carry_over(&self, before: &Account, account: &mut Account) -> Res<()> {
        if std::mem::discriminant(&before.kind) != std::mem::discriminant(&account.kind) {
            let text = "what an account is (user, group, contact, alias) cannot be changed";
            return Err(ChangeRefusal::Invalid(text.into()).into());
        }
        account.created = before.created;
        let moved = before.domain != account.domain;
        if let (Kind::User(old), Kind::User(new)) = (&before.kind, &mut account.kind) {
            if new.password.is_none() && account.origin == Origin::Local {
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
    fn keep_old_address(&self, before: &Account, account: &mut Account) -> Res<()> {
        let old = match before.domain == account.domain {
            true => before.name.clone(),
            false => qualified(self.db, before)?,
        };
        if account.addresses.first().is_none_or(|first| *first == old) {
            account.addresses.insert(0, account.name.clone());
        }
        if !account.addresses.contains(&old) {
            account.addresses.push(old);
        }
        let mut seen = std::collections::BTreeSet::new();
        account.addresses.retain(|a| seen.insert(a.clone()));
        Ok(())
    }

    /// Records the addresses that an administrator added to a mapped account, so that the next sync
    /// preserves them.
    fn note_kept(&self, before: &Account, account: &Account) -> Res<()> {
        let kept = rows::kept(self.db, account.id)?;
        let stays = |a: &&String| kept.contains(a) || !before.addresses.contains(a);
        let kept: Vec<String> = account.addresses.iter().filter(stays).cloned().collect();
        Ok(rows::put_kept(self.db, account.id, &kept)?)
    }

    /// Writes a normalised account with its claims and its audit entry. Refuses names and addresses
    /// that belong to another account.
    pub(super) fn write(&mut self, before: Option<&Account>, mut account: Account) -> Res<()> {
        self.claim(&account)?;
        self.put_photo(&mut account)?;
        self.put(before, account)
    }

    fn put(&mut self, before: Option<&Account>, mut account: Account) -> Res<()> {
        if let Some(before) = before {
            account.changed = before.changed;
            if *before == account {
                return Ok(());
            }
        } else {
            account.created = self.at;
        }
        account.changed = self.at;
        // A delegate who sends on behalf of a person was not granted full mailbox access, and vice
        // versa, so a conversion drops all delegates.
        if before.is_some_and(|before| before.is_shared_mailbox() != account.is_shared_mailbox()) {
            self.drop_documents(|space| space == crate::Space::Deputy, account.id.0.as_bytes())?;
        }
        rows::put_account(self.db, &account)?;
        let whom = format!("{} {}", audit::kind(&account), qualified(self.db, &account)?);
        match before {
            None => self.say(format!("made {whom}")),
            Some(before) => {
                self.say(format!("changed {whom}: {}", audit::differences(before, &account)))
            }
        }
        self.effect.accounts.insert(account.id);
        Ok(())
    }

    fn put_photo(&mut self, account: &mut Account) -> Res<()> {
        let id = account.id.0;
        let Some(person) = check::person_mut(account) else { return Ok(()) };
        match person.photo.take() {
            None => {}
            Some(jpeg) if jpeg.is_empty() => {
                let sql = "delete from photo where account = ?";
                self.db.prepare_cached(sql)?.execute([id.as_bytes()])?;
            }
            Some(jpeg) => {
                let sql = "insert into photo (account, jpeg) values (?, ?) on conflict (account)
                           do update set jpeg = excluded.jpeg where jpeg <> excluded.jpeg";
                self.db.prepare_cached(sql)?.execute(params![id.as_bytes(), jpeg])?;
            }
        }
        Ok(())
    }

    /// Replaces the account's stored claims with its current ones.
    fn claim(&mut self, account: &Account) -> Res<()> {
        let wanted = claims(account, self.db, facts::level(self.db)?);
        let present = claims_of(self, account.id)?;
        for gone in present.difference(&wanted) {
            let sql = "delete from claim where space = ? and key = ?";
            self.db.prepare_cached(sql)?.execute(params![gone.space as u8, gone.key])?;
            self.effect.freed = true;
        }
        for new in wanted.difference(&present) {
            if let Some(owner) = rows::claimant(self.db, new)? {
                return Err(self.taken(account, new, owner)?.into());
            }
            let sql = "insert into claim (space, key, account) values (?, ?, ?)";
            self.db.prepare_cached(sql)?.execute(params![
                new.space as u8,
                new.key,
                account.id.0.as_bytes()
            ])?;
        }
        Ok(())
    }

    /// Builds the error for a claim that belongs to `owner`.
    pub(super) fn taken(
        &self,
        account: &Account,
        claim: &Claim,
        owner: AccountId,
    ) -> Res<ChangeRefusal> {
        let owner = match rows::account(self.db, owner)? {
            Some(owner) => qualified(self.db, &owner)?,
            None => "another account".into(),
        };
        Ok(ChangeRefusal::AddressTaken { address: self.claim_in_words(account, claim)?, owner })
    }

    /// Formats a claim as the name or address that users know.
    fn claim_in_words(&self, account: &Account, claim: &Claim) -> Res<String> {
        match claim.space {
            Space::Login | Space::Principal => return Ok(claim.key.clone()),
            Space::GroupName => return Ok(account.name.clone()),
            Space::Mail | Space::GroupMail | Space::UserName => {}
        }
        for (domain, local) in mail_places(account, self.db) {
            if mail_key(domain, &local) == claim.key {
                let host = rows::domain(self.db, domain)?.map(|d| d.name).unwrap_or_default();
                return Ok(format!("{local}@{host}"));
            }
        }
        Ok(account.name.clone())
    }

    /// Applies [`crate::Change::RemoveAccount`].
    pub(super) fn remove_account(&mut self, id: AccountId) -> Res<()> {
        let account = self.existing(id)?;
        let whom = format!("{} {}", audit::kind(&account), qualified(self.db, &account)?);
        let sql = "select grp from member where member = ?";
        for group in rows::ids(self.db, sql, [id.0.as_bytes()])? {
            self.drop_member(group, id)?;
        }
        self.end_moves_of(id)?;
        self.keep_mailbox(&account)?;
        rows::remove_account(self.db, id)?;
        self.drop_documents(crate::Space::is_of_accounts, id.0.as_bytes())?;
        self.effect.accounts.insert(id);
        self.effect.freed = true;
        self.say(format!("removed {whom}"));
        Ok(())
    }

    fn drop_member(&mut self, group: AccountId, member: AccountId) -> Res<()> {
        let Some(mut account) = rows::account(self.db, group)? else { return Ok(()) };
        if let Kind::Group(group) = &mut account.kind {
            group.members.retain(|m| *m != member);
        }
        rows::put_account(self.db, &account)?;
        self.effect.accounts.insert(group);
        Ok(())
    }

    /// Applies [`crate::Change::SetPassword`].
    pub(super) fn set_password(&mut self, id: AccountId, verifier: PasswordVerifier) -> Res<()> {
        let mut account = self.existing(id)?;
        let local = account.origin == Origin::Local;
        match &mut account.kind {
            Kind::User(user) if local => user.password = Some(verifier),
            _ => {
                let text = "only local users have a password here";
                return Err(ChangeRefusal::Invalid(text.into()).into());
            }
        }
        account.changed = self.at;
        rows::put_account(self.db, &account)?;
        self.effect.accounts.insert(id);
        let whom = qualified(self.db, &account)?;
        self.say(format!("set the password of user {whom}"));
        Ok(())
    }

    /// Applies [`crate::Change::SetState`].
    pub(super) fn set_state(&mut self, id: AccountId, state: State) -> Res<()> {
        check::check_state(&state)?;
        let before = self.existing(id)?;
        let mut account = before.clone();
        account.state = state;
        self.write(Some(&before), account)
    }

    /// Applies [`crate::Change::SetPublished`]. Claims are not checked, because other accounts may
    /// own addresses of this account that predate the current domains.
    pub(super) fn set_published(&mut self, id: AccountId, published: bool) -> Res<()> {
        let before = self.existing(id)?;
        self.put(Some(&before), Account { published, ..before.clone() })
    }

    /// Migrates the claims so that user names are claimed separately from addresses. It must never
    /// be refused, so it checks no other claims, which may predate the current domains.
    pub(super) fn claim_names(&mut self) -> Res<()> {
        for id in rows::ids(self.db, "select id from account where kind = 1 order by id", [])? {
            let Some(account) = rows::account(self.db, id)? else { continue };
            let Some((domain, local)) = name_place(&account) else { continue };
            let key = mail_key(domain, &local);
            if implied_place(&account, &given_places(&account, self.db)).is_some() {
                let sql = "delete from claim where space = ? and key = ? and account = ?";
                self.db.prepare_cached(sql)?.execute(params![
                    Space::Mail as u8,
                    key,
                    id.0.as_bytes()
                ])?;
                self.effect.freed = true;
            }
            let sql = "insert or ignore into claim (space, key, account) values (?, ?, ?)";
            self.db.prepare_cached(sql)?.execute(params![
                Space::UserName as u8,
                key,
                id.0.as_bytes()
            ])?;
        }
        Ok(())
    }

    /// Applies [`crate::Change::SetRights`].
    pub(super) fn set_rights(&mut self, id: AccountId, rights: Rights) -> Res<()> {
        let before = self.existing(id)?;
        let mut account = before.clone();
        match &mut account.kind {
            Kind::User(user) => user.rights = rights,
            Kind::Group(group) => group.rights = rights,
            Kind::Contact(_) | Kind::Alias(_) | Kind::Resource(_) => {
                let text = "only users and groups have rights";
                return Err(ChangeRefusal::Invalid(text.into()).into());
            }
        }
        self.write(Some(&before), account)
    }
}

/// Reads the stored claims of an account.
fn claims_of(step: &Step<'_>, id: AccountId) -> Res<std::collections::BTreeSet<Claim>> {
    let sql = "select space, key from claim where account = ?";
    let mut statement = step.db.prepare_cached(sql)?;
    let mut found = statement.query([id.0.as_bytes()])?;
    let mut claims = std::collections::BTreeSet::new();
    while let Some(row) = found.next()? {
        let number: u8 = row.get(0)?;
        let space = match number {
            1 => Space::Mail,
            2 => Space::GroupMail,
            3 => Space::GroupName,
            4 => Space::Login,
            5 => Space::Principal,
            6 => Space::UserName,
            _ => return Err(Stop::Broken(MachineError::Corrupt(format!("claim space {number}")))),
        };
        claims.insert(Claim { space, key: row.get(1)? });
    }
    Ok(claims)
}
