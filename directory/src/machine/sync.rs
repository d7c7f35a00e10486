//! Applies source syncs. A name or address that an account cannot have is omitted and reported for
//! that account, instead of failing the batch. Such an account is called degraded, and is retried
//! when a name or address becomes free.

mod addresses;
mod names;

use std::collections::BTreeMap;

use rusqlite::{OptionalExtension, params};

pub(super) use names::placeholder_name;

use super::{
    addressing,
    context::{CommandContext, CommandResult},
    domains::qualified_name,
    replay::Rule,
    rows,
    schema::{Row, decode, encode},
    validate,
};
use crate::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, ChangeRefusedError, Collision,
    DomainId, Feature, FormerEntry, SourceId, SourceState, SyncBatch,
    claim::{Claim, ClaimSpace, assigned_addresses, implicit_address, is_mapped, mail_key},
    name,
};

/// The maximum number of degraded accounts that are retried after one command.
const MAX_DEGRADED_RETRIES: usize = 1_000;

impl CommandContext<'_> {
    /// Applies [`crate::Change::Sync`].
    pub(super) fn sync(&mut self, batch: SyncBatch) -> CommandResult<()> {
        let Some(mut source) = rows::source(self.db, batch.source)? else {
            return Err(ChangeRefusedError::NotFound("source".into()).into());
        };
        if batch.upserts.len() + batch.disables.len() > SyncBatch::MAX_ACCOUNTS {
            let text = format!("more than {} accounts in one batch", SyncBatch::MAX_ACCOUNTS);
            return Err(ChangeRefusedError::Invalid(text).into());
        }
        let mut upserts = batch.upserts;
        self.reconcile_ids(batch.source, &mut upserts)?;
        for account in upserts {
            self.upsert(account)?;
        }
        for (id, cause) in batch.disables {
            self.disable_mapped(batch.source, id, cause)?;
        }
        let before = source.clone();
        source.watermark = batch.watermark.or(source.watermark);
        source.problem = batch.problem.unwrap_or(source.problem);
        if source != before {
            rows::put(self.db, "source", source.id.0.as_bytes(), &source)?;
            self.effect.watermark = true;
        }
        if source.problem != before.problem {
            self.effect.configuration = true;
            self.audit(match source.problem.is_empty() {
                true => format!("directory connection {} has recovered", source.name),
                false => format!("directory connection {}: {}", source.name, source.problem),
            });
        }
        Ok(())
    }

    /// Gives each upsert the id of the existing account with the same key, and rewrites group
    /// members accordingly.
    fn reconcile_ids(&self, source: SourceId, upserts: &mut [Account]) -> CommandResult<()> {
        let mut remapped: BTreeMap<AccountId, AccountId> = BTreeMap::new();
        for account in &mut *upserts {
            let AccountOrigin::Mapped { source: account_source, key, .. } = &account.origin else {
                let text = "the synchronisation batch contains a local account";
                return Err(ChangeRefusedError::Invalid(text.into()).into());
            };
            if *account_source != source {
                let text = "the synchronisation batch contains an account from another directory";
                return Err(ChangeRefusedError::Invalid(text.into()).into());
            }
            match rows::mapped(self.db, source, key)? {
                Some(known) if known != account.id => {
                    remapped.insert(account.id, known);
                    account.id = known;
                }
                Some(_) => {}
                None if self.has_new_entry(source, key, account.id)? => {}
                None if rows::account(self.db, account.id)?.is_some() => {
                    let text =
                        "an account in the synchronisation batch has the ID of another account";
                    return Err(ChangeRefusedError::Invalid(text.into()).into());
                }
                None => {}
            }
        }
        for account in upserts {
            if let AccountKind::Group(group) = &mut account.kind {
                for member in &mut group.members {
                    *member = *remapped.get(member).unwrap_or(member);
                }
            }
        }
        Ok(())
    }

    /// Returns whether a sync may give the existing account `id` this entry. Either the bind account
    /// sees another key attribute, or the entry was known through a source that has been removed.
    fn has_new_entry(&self, source: SourceId, key: &[u8], id: AccountId) -> CommandResult<bool> {
        let origin = rows::account(self.db, id)?.map(|account| account.origin);
        let Some(known) = origin.as_ref().and_then(FormerEntry::of) else { return Ok(false) };
        // The sync was planned before the account was linked to another entry.
        let former = self.load_document::<FormerEntry>(FormerEntry::document_key(id, key))?;
        if former.is_some() && known.key != key {
            return Ok(false);
        }
        Ok(match known.source == source {
            true => self.has_rule(Rule::NameClaims)?,
            false => {
                known.key == key
                    && rows::source(self.db, known.source)?.is_none()
                    && self.supports(Feature::AccountLinks)?
            }
        })
    }

    /// Creates or updates one mapped account, and degrades it if necessary.
    pub(super) fn upsert(&mut self, incoming: Account) -> CommandResult<()> {
        if rows::domain(self.db, incoming.domain)?.is_none() {
            return Err(ChangeRefusedError::NotFound("domain".into()).into());
        }
        let mut problems = Vec::new();
        let mut account = incoming.clone();
        if !matches!(account.kind, AccountKind::Contact(_)) {
            self.domain_renames()?.apply(&mut account.addresses);
        }
        if let AccountKind::Group(group) = &mut account.kind {
            self.follow_merges(&mut group.members)?;
        }
        validate::sanitise(&mut account, self.db, &mut problems);
        if let Some(domain) = addressing::load(self.db, account.id)?.domain()
            && rows::domain(self.db, domain)?.is_some()
        {
            account.domain = domain;
        }
        let before = rows::account(self.db, account.id)?;
        if let Some(before) = &before
            && self.has_rule(Rule::LocalOverrides)?
        {
            account.published = before.published;
        }
        if let Some(before) = &before
            && std::mem::discriminant(&before.kind) != std::mem::discriminant(&account.kind)
        {
            problems.push("it has become another kind of entry in the source".into());
            return self.record_problems(&incoming, problems);
        }
        if let Some(before) = &before {
            account.state = self.reported_state(before, account.state)?;
            // A degraded account may be waiting for an address of this one.
            let has_left = account.state != before.state && !account.state.is_in_use();
            if has_left && self.supports(Feature::AddressOwners)? {
                self.effect.claims_released = true;
            }
        }
        self.choose_name(before.as_ref(), &mut account, &mut problems)?;
        validate::validate_fields(&mut account, self.db)?;
        let assigned = assigned_addresses(&account, self.db);
        if let Some(before) = &before {
            // An address that has just become an extra address is no longer assigned by the source,
            // so another account may take it. Degraded accounts are therefore retried.
            if self.merge_local_data(before, &mut account)? {
                self.effect.claims_released = true;
            }
        } else {
            self.assign_store(&mut account, None)?;
        }
        self.drop_conflicts(&mut account, &assigned, &mut problems)?;
        self.withhold_name_address(before.as_ref(), &account, &mut problems)?;
        self.write_account(before.as_ref(), account)?;
        // A returning leaver has the former id, and thereby the retained mailbox.
        if before.is_none() && self.retained_store(incoming.id)?.is_some() {
            self.release_retained(incoming.id)?;
        }
        if self.has_rule(Rule::NameClaims)? {
            self.report_shadowed_users(&assigned, incoming.id)?;
        }
        self.record_problems(&incoming, problems)
    }

    /// Returns the state of an account after its source has reported `incoming`.
    fn reported_state(
        &mut self,
        before: &Account,
        incoming: AccountState,
    ) -> CommandResult<AccountState> {
        if let Some(mut states) = self.states_of(before)? {
            // A photo update carries the stored account, whose state may be a local decision.
            states.report(incoming.source_state().unwrap_or(SourceState::Unknown));
            return self.save_states(before, &states);
        }
        Ok(match self.has_rule(Rule::LocalOverrides)? {
            true => merge_state(&before.state, incoming, &self.known_problems(before.id)?),
            false => incoming,
        })
    }

    /// Preserves the data that the source does not provide, and keeps former addresses working.
    /// Returns whether the account gained extra addresses.
    fn merge_local_data(&mut self, before: &Account, account: &mut Account) -> CommandResult<bool> {
        let known = rows::extra_addresses(self.db, account.id)?;
        // Local parts would otherwise move to the new domain, and stop working in the old one.
        let mut extra =
            match before.domain != account.domain && self.supports(Feature::AddressOwners)? {
                true => self.qualified(&known, before.domain)?,
                false => known.clone(),
            };
        let has_name_claims = self.has_rule(Rule::NameClaims)?;
        if let Some(old) = renamed_from(before, account)
            && self.had_name_address(before)?
        {
            let address = (old.domain, old.name.clone());
            if !has_name_claims || self.assigned_owner(&address, account.id)?.is_none() {
                extra.push(qualified_name(self.db, &old)?);
            }
        }
        let first = before.addresses.first();
        if first != account.addresses.first()
            && let Some(old) = first
            && !account.addresses.contains(old)
            && !known.contains(old)
            && self.keeps_former_address(account, old)?
        {
            extra.push(old.clone());
        }
        extra.sort_unstable();
        extra.dedup();
        extra.truncate(validate::MAX_ADDRESSES);
        // A photo update carries the locally stored account, whose addresses do not reveal whether
        // they came from the source. Extra addresses are therefore pruned only if the addresses
        // changed.
        if has_name_claims && account.addresses != before.addresses {
            let own = account.domain;
            let assigned: Vec<_> =
                account.addresses.iter().filter_map(|a| self.address_key(a, own)).collect();
            extra.retain(|address| {
                self.address_key(address, own).is_none_or(|key| !assigned.contains(&key))
            });
        }
        if extra != known {
            self.effect.accounts.insert(account.id);
        }
        rows::put_extra_addresses(self.db, account.id, &extra)?;
        self.reserve(account, &[])?;
        let gained = has_name_claims && extra.iter().any(|address| !known.contains(address));
        for address in extra {
            if !account.addresses.contains(&address) {
                account.addresses.push(address);
            }
        }
        account.created = before.created;
        account.description.clone_from(&before.description);
        match (&before.kind, &mut account.kind) {
            (AccountKind::User(old), AccountKind::User(new)) => {
                new.rights = old.rights;
                new.quota_bytes = old.quota_bytes;
                new.quota_items = old.quota_items;
                new.store = old.store;
            }
            (AccountKind::Group(old), AccountKind::Group(new)) => new.rights = old.rights,
            (AccountKind::Resource(old), AccountKind::Resource(new)) => {
                new.managers.clone_from(&old.managers)
            }
            _ => {}
        }
        Ok(gained)
    }

    /// Removes the addresses and names that belong to other accounts. `assigned` lists the
    /// addresses that the source assigns to the account, which take precedence over other accounts'
    /// extra addresses.
    fn drop_conflicts(
        &mut self,
        account: &mut Account,
        assigned: &[(DomainId, String)],
        problems: &mut Vec<String>,
    ) -> CommandResult<()> {
        let has_name_claims = self.has_rule(Rule::NameClaims)?;
        // A user with a placeholder name is disabled and must not take over another account's mail.
        let has_valid_name =
            !matches!(account.kind, AccountKind::User(_)) || name::local(&account.name).is_some();
        for claim in self.wanted_claims(account)? {
            let Some(owner) = self.rival(account.id, &claim)? else { continue };
            if has_valid_name && self.reclaim_login(owner, &claim)? {
                continue;
            }
            let is_assigned =
                assigned.iter().any(|(domain, local)| mail_key(*domain, local) == claim.key);
            if has_name_claims
                && has_valid_name
                && is_assigned
                && self.reclaim_address(owner, &claim, account)?
                && self.rival(account.id, &claim)?.is_none()
            {
                continue;
            }
            problems.push(self.conflict_text(account, &claim, owner)?);
            let domain = account.domain;
            match (&claim.space, &mut account.kind) {
                (ClaimSpace::Login, AccountKind::User(user)) => {
                    user.login_names.retain(|n| *n != claim.key)
                }
                (ClaimSpace::Principal, AccountKind::User(user)) => {
                    user.principals.retain(|p| *p != claim.key)
                }
                _ => account
                    .addresses
                    .retain(|a| self.address_key(a, domain).as_ref() != Some(&claim.key)),
            }
        }
        // A user whose name is another account's address, and who has no other address, receives no
        // mail. The administrator needs to know this.
        if has_name_claims
            && account.addresses.is_empty()
            && let Some(address) = implicit_address(account, &assigned_addresses(account, self.db))
            && let Some(owner) = self.assigned_owner(&address, account.id)?
        {
            let key = mail_key(address.0, &address.1);
            let mail = Claim { space: ClaimSpace::Mail, key: key.clone() };
            // An active user takes precedence over a leaver. If both are leavers, the address stays
            // with its current owner.
            let has_priority = has_valid_name
                && account.state.is_in_use()
                && !self.may_be_in_use(&self.require_account(owner)?)?;
            if !has_priority || !self.reclaim_address(owner, &mail, account)? {
                let claim = Claim { space: ClaimSpace::UserName, key };
                problems.push(self.conflict_text(account, &claim, owner)?);
            }
        }
        Ok(())
    }

    /// Returns whether an account is in use, or may be again once a new connection finds its entry.
    fn may_be_in_use(&self, account: &Account) -> CommandResult<bool> {
        let is_disconnected = account.state.source_state() == Some(SourceState::Disconnected);
        Ok(account.state.is_in_use()
            || (is_disconnected && self.supports(Feature::AccountLinks)?))
    }

    /// Returns the account to which an address is assigned, which denies the address to the user of
    /// that name. For aliases and local groups, see [`crate::Addressing::is_name_withheld`].
    fn assigned_owner(
        &self,
        (domain, local): &(DomainId, String),
        except: AccountId,
    ) -> CommandResult<Option<AccountId>> {
        for space in [ClaimSpace::Mail, ClaimSpace::GroupMail] {
            let claim = Claim { space, key: mail_key(*domain, local) };
            let owner = rows::claimant(self.db, &claim)?.filter(|owner| *owner != except);
            if let Some(owner) = owner
                && (space == ClaimSpace::Mail || is_mapped(&self.require_account(owner)?))
            {
                return Ok(Some(owner));
            }
        }
        Ok(None)
    }

    /// Reports the mapped users whose name matches one of `assigned` and who have no other address,
    /// because they now receive no mail.
    fn report_shadowed_users(
        &mut self,
        assigned: &[(DomainId, String)],
        except: AccountId,
    ) -> CommandResult<()> {
        for address in assigned {
            let claim = Claim { space: ClaimSpace::UserName, key: mail_key(address.0, &address.1) };
            let Some(id) = rows::claimant(self.db, &claim)?.filter(|id| *id != except) else {
                continue;
            };
            let shadowed = self.require_account(id)?;
            let has_no_address = shadowed.addresses.is_empty() && shadowed.state.is_in_use();
            if !is_mapped(&shadowed) || !has_no_address || !self.known_problems(id)?.is_empty() {
                continue;
            }
            if let Some(owner) = self.assigned_owner(address, id)? {
                let problem = self.conflict_text(&shadowed, &claim, owner)?;
                self.record_problems(&shadowed, vec![problem])?;
            }
        }
        Ok(())
    }

    /// Takes an address away from a mapped account that has it only as an extra address, or that
    /// its source has disabled or removed. Returns false if the owner is not mapped, or is active
    /// and has the address from its source.
    fn reclaim_address(
        &mut self,
        owner: AccountId,
        claim: &Claim,
        claimant: &Account,
    ) -> CommandResult<bool> {
        let before = self.require_account(owner)?;
        // A leaver never takes an address from an account that is in use, although the source may
        // still list the address for the leaver.
        let reserved = addressing::load(self.db, owner)?.reserved;
        let is_reserved = reserved.iter().any(|address| address.key() == claim.key);
        if self.may_be_in_use(&before)? && (is_reserved || !claimant.state.is_in_use()) {
            return Ok(false);
        }
        let is_claimed = |address: &String| {
            let mail = matches!(claim.space, ClaimSpace::Mail | ClaimSpace::GroupMail);
            mail && self.address_key(address, before.domain).as_ref() == Some(&claim.key)
        };
        let mut extra = rows::extra_addresses(self.db, owner)?;
        let known = extra.len();
        extra.retain(|address| !is_claimed(address));
        // If the source lists the address for both accounts, the one that is still in use gets it.
        let has_left = is_mapped(&before)
            && !before.state.is_in_use()
            && !before.state.is_disabled_locally(&self.known_problems(owner)?)
            && claimant.state.is_in_use();
        let yields = has_left || self.contact_yields(&before, claimant)?;
        if extra.len() == known && !(yields && before.addresses.iter().any(is_claimed)) {
            return Ok(false);
        }
        let mut account = before.clone();
        account.addresses.retain(|address| !is_claimed(address));
        rows::put_extra_addresses(self.db, owner, &extra)?;
        // Drop conflicting addresses first, so that one stored before the domains last changed
        // cannot block the write.
        self.drop_conflicts(&mut account, &[], &mut Vec::new())?;
        self.write_account(Some(&before), account)?;
        Ok(true)
    }

    /// Records that an account is degraded, or clears the record if `problems` is empty.
    fn record_problems(&mut self, incoming: &Account, problems: Vec<String>) -> CommandResult<()> {
        let id = incoming.id;
        let known = self.known_problems(id)?;
        if problems.is_empty() {
            if !known.is_empty() {
                self.forget_problems(id)?;
                self.audit(format!(
                    "resolved the conflicts of synchronised account {}",
                    incoming.name
                ));
            }
            return Ok(());
        }
        let collision = Collision { account: id, name: incoming.name.clone(), problems };
        if known != collision.problems {
            self.effect.configuration = true;
            self.audit(format!(
                "synchronised account {}: {}",
                incoming.name,
                collision.problems.join("; ")
            ));
        }
        self.effect.collisions.push(collision.clone());
        let mut incoming = incoming.clone();
        if let Some(person) = incoming.person_mut() {
            person.photo = None;
        }
        let row = encode(&DegradedAccount { collision, incoming })?;
        self.db
            .prepare_cached("insert or replace into degraded (account, data) values (?, ?)")?
            .execute(params![id.0.as_bytes(), row])?;
        Ok(())
    }

    /// Ends the retries of a degraded account.
    pub(super) fn forget_problems(&mut self, id: AccountId) -> CommandResult<()> {
        let sql = "delete from degraded where account = ?";
        self.effect.configuration |= self.db.prepare_cached(sql)?.execute([id.0.as_bytes()])? > 0;
        Ok(())
    }

    pub(super) fn known_problems(&self, id: AccountId) -> CommandResult<Vec<String>> {
        Ok(self.degraded(id)?.map(|degraded| degraded.collision.problems).unwrap_or_default())
    }

    /// Returns a degraded account as its source defines it.
    pub(super) fn degraded_entry(&self, id: AccountId) -> CommandResult<Option<Account>> {
        Ok(self.degraded(id)?.map(|degraded| degraded.incoming))
    }

    fn degraded(&self, id: AccountId) -> CommandResult<Option<DegradedAccount>> {
        let sql = "select data from degraded where account = ?";
        let row: Option<Vec<u8>> = self
            .db
            .prepare_cached(sql)?
            .query_row([id.0.as_bytes()], |row| row.get(0))
            .optional()?;
        Ok(row.map(|row| decode("degraded", &row)).transpose()?)
    }

    /// Disables an account that has been removed from its source. The account itself is kept.
    pub(super) fn disable_mapped(
        &mut self,
        source: SourceId,
        id: AccountId,
        cause: String,
    ) -> CommandResult<()> {
        let Some(before) = rows::account(self.db, id)? else { return Ok(()) };
        if !matches!(before.origin, AccountOrigin::Mapped { source: account_source, .. } if account_source == source)
        {
            return Ok(());
        }
        let states = self.states_of(&before)?;
        let is_local_decision = states.is_none()
            && before.state.is_disabled_locally(&self.known_problems(id)?)
            && self.has_rule(Rule::LocalOverrides)?;
        self.forget_problems(id)?;
        if is_local_decision {
            return Ok(());
        }
        let mut account = before.clone();
        validate::validate_state(&AccountState::Disabled(cause.clone()))?;
        account.state = crate::AccountStateView::from_stored_reason(&cause).into();
        if let Some(mut states) = states {
            states.set(&account.state);
            account.state = self.save_states(&before, &states)?;
        }
        // Degraded accounts are retried, because the source may have assigned this account's
        // addresses to one of them.
        if self.has_rule(Rule::NameClaims)? {
            self.effect.claims_released = true;
            // Drop conflicting addresses first, so that one stored before the domains last changed
            // cannot prevent disabling the account.
            self.drop_conflicts(&mut account, &[], &mut Vec::new())?;
        }
        self.write_account(Some(&before), account)
    }

    /// Retries the degraded accounts after names or addresses have become free.
    pub(super) fn retry_degraded(&mut self) -> CommandResult<()> {
        for degraded in load_degraded(self.db)?.into_iter().take(MAX_DEGRADED_RETRIES) {
            self.upsert(degraded.incoming)?;
        }
        Ok(())
    }
}

/// A row of the `degraded` table.
#[derive(serde::Serialize, serde::Deserialize)]
pub(crate) struct DegradedAccount {
    pub(crate) collision: Collision,
    /// The account as the source defines it.
    pub(super) incoming: Account,
}

impl Row for DegradedAccount {}

pub(crate) fn load_degraded(db: &rusqlite::Connection) -> CommandResult<Vec<DegradedAccount>> {
    let mut statement = db.prepare_cached("select data from degraded order by account")?;
    let mut found = statement.query([])?;
    let mut all = Vec::new();
    while let Some(row) = found.next()? {
        all.push(decode("degraded", row.get_ref(0)?.as_blob().unwrap_or_default())?);
    }
    Ok(all)
}

/// Returns the state of an account after a sync, without `Feature::AccountStates`. The source
/// data may predate a local decision to disable or re-enable the user, which is then kept.
fn merge_state(before: &AccountState, incoming: AccountState, problems: &[String]) -> AccountState {
    let without_problem = |state: AccountState| {
        if state.view().is_disabled_by_conflict(problems) { AccountState::Enabled } else { state }
    };
    let (before, incoming) = (without_problem(before.clone()), without_problem(incoming));
    let is_local_decision = before.is_disabled_locally(&[]) || incoming.is_disabled_locally(&[]);
    if is_local_decision { before } else { incoming }
}

/// Returns the previous version of a user whose name or domain has changed, unless the old name was
/// a placeholder.
fn renamed_from(before: &Account, account: &Account) -> Option<Account> {
    let differs = before.name != account.name || before.domain != account.domain;
    let real = name::local(&before.name).is_some();
    (differs && real && matches!(account.kind, AccountKind::User(_))).then(|| before.clone())
}
