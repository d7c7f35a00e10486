//! Applies the changes to a mapped account's [`Addressing`], and releases addresses.

use std::collections::BTreeSet;

use rusqlite::Connection;

use super::{
    context::{CommandContext, CommandResult},
    domains::qualified_name,
    rows,
    sync::placeholder_name,
};
use crate::{
    Account, AccountId, AccountOrigin, AddressTenure, Addressing, ChangeRefusedError, Document,
    FallbackPrimary, Feature, HostedAddress, ManualAddressing, RuleAddressing,
    claim::{ParsedAddress, is_mapped, local_addresses, name_address, parse_address},
    name,
};

/// Reads the addressing of an account, which is the default if it has none.
pub(super) fn load(db: &Connection, account: AccountId) -> CommandResult<Addressing> {
    let text = rows::document(db, Addressing::SPACE, account.0.as_bytes())?;
    Ok(text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default())
}

fn invalid(text: impl Into<String>) -> ChangeRefusedError {
    ChangeRefusedError::Invalid(text.into())
}

impl CommandContext<'_> {
    /// Edits the addressing of an account, and returns whether it has changed.
    pub(super) fn edit_addressing(
        &mut self,
        account: AccountId,
        edit: impl FnOnce(&mut Addressing),
    ) -> CommandResult<bool> {
        let before = load(self.db, account)?;
        let mut after = before.clone();
        edit(&mut after);
        if after == before {
            return Ok(false);
        }
        self.save_document(account, Some(&after).filter(|one| **one != Addressing::default()))?;
        self.effect.accounts.insert(account);
        Ok(true)
    }

    /// Adds to [`Addressing::reserved`], and drops what is no longer an extra address.
    pub(super) fn reserve(&mut self, account: &Account, addresses: &[String]) -> CommandResult<()> {
        let known = load(self.db, account.id)?.reserved;
        if (known.is_empty() && addresses.is_empty()) || !self.supports(Feature::AddressOwners)? {
            return Ok(());
        }
        let parse = |text: &String| match parse_address(text, account.domain, self.db)? {
            ParsedAddress::Local(domain, local) => Some(HostedAddress { domain, local }),
            ParsedAddress::External(_) => None,
        };
        let wanted: BTreeSet<_> = addresses.iter().filter_map(parse).chain(known).collect();
        let extra: BTreeSet<_> =
            rows::extra_addresses(self.db, account.id)?.iter().filter_map(parse).collect();
        let reserved = wanted.intersection(&extra).cloned().collect();
        self.edit_addressing(account.id, |addressing| addressing.reserved = reserved).map(drop)
    }

    /// Keeps `name@domain` primary when a mapped user gains a first address that the entry lacks.
    pub(super) fn keep_name_primary(
        &mut self,
        before: Option<&Account>,
        account: &Account,
    ) -> CommandResult<()> {
        if let Some(before) = before.filter(|one| one.addresses.is_empty() && is_mapped(one))
            && let Some(first) = account.addresses.first()
            && name_address(before).is_some()
            && self.supports(Feature::AddressOwners)?
            && self.had_name_address(before)?
            && rows::extra_addresses(self.db, account.id)?.contains(first)
        {
            self.edit_addressing(account.id, |one| {
                one.fallback.get_or_insert(FallbackPrimary::Name);
            })?;
        }
        Ok(())
    }

    fn require_mapped(&self, id: AccountId) -> CommandResult<Account> {
        let account = self.require_account(id)?;
        match is_mapped(&account) {
            true => Ok(account),
            false => Err(invalid("the account is not synchronised from a directory").into()),
        }
    }

    /// Applies [`crate::Change::SetManualAddressing`].
    pub(super) fn set_manual_addressing(
        &mut self,
        id: AccountId,
        manual: ManualAddressing,
    ) -> CommandResult<()> {
        let before = self.require_mapped(id)?;
        let known = load(self.db, id)?.manual;
        self.edit_addressing(id, |addressing| addressing.manual = manual.clone())?;
        if known.domain != manual.domain {
            self.reapply_entry(&before)?;
            if let Some(domain) = manual.domain
                && self.require_account(id)?.domain != domain
            {
                rows::domain(self.db, domain)?
                    .ok_or(ChangeRefusedError::NotFound("domain".into()))?;
                let address = self.full_address(&(domain, before.name.clone()).into())?;
                return Err(
                    invalid(format!("the name {address} belongs to another account")).into()
                );
            }
        }
        if known.primary == manual.primary {
            return Ok(());
        }
        let account = self.require_account(id)?;
        let label = qualified_name(self.db, &account)?;
        let Some(primary) = manual.primary else {
            self.audit(format!("the primary address of {label} follows the directory again"));
            return Ok(());
        };
        let address = self.full_address(&primary)?;
        if !local_addresses(&account, self.db).contains(&(primary.domain, primary.local)) {
            return Err(invalid(format!("{address} is not an address of {label}")).into());
        }
        self.audit(format!("set the primary address of {label} to {address}"));
        Ok(())
    }

    /// Applies [`crate::Change::SetRuleAddressing`].
    pub(super) fn set_rule_addressing(
        &mut self,
        id: AccountId,
        rules: RuleAddressing,
    ) -> CommandResult<()> {
        if rules.generated.is_empty() && rows::account(self.db, id)?.is_none() {
            return self.edit_addressing(id, |addressing| addressing.rules = rules).map(drop);
        }
        let before = self.require_mapped(id)?;
        let known: Vec<HostedAddress> =
            local_addresses(&before, self.db).into_iter().map(Into::into).collect();
        let generated = rules.generated.iter().map(|one| one.address.clone());
        let gained: Vec<_> = generated.filter(|address| !known.contains(address)).collect();
        self.check_free(&before, gained.clone(), None)?;
        let mut added = Vec::new();
        for address in &gained {
            name::local(&address.local)
                .ok_or(ChangeRefusedError::BadName(address.local.clone()))?;
            added.push(self.full_address(address)?);
        }
        let extra = [rows::extra_addresses(self.db, id)?, added.clone()].concat();
        rows::put_extra_addresses(self.db, id, &extra)?;
        self.reserve(&before, &added)?;
        let has_changed = self.edit_addressing(id, |addressing| addressing.rules = rules)?;
        if has_changed || !gained.is_empty() {
            self.reapply_entry(&before)?;
        }
        Ok(())
    }

    /// Stores a mapped account again, as a sync of its unchanged entry would.
    fn reapply_entry(&mut self, account: &Account) -> CommandResult<()> {
        let entry = self.entry_of(account)?;
        // A former user who has lost the name has no entry that could supply one.
        if entry.name == account.name && name_address(account).is_none() && account.user().is_some()
        {
            return Ok(());
        }
        self.upsert(entry)
    }

    /// Returns a stored mapped account as its source has last defined it.
    pub(super) fn entry_of(&self, account: &Account) -> CommandResult<Account> {
        let mut entry = match self.degraded_entry(account.id)? {
            Some(entry) => entry,
            None => {
                let extra = rows::extra_addresses(self.db, account.id)?;
                let mut entry = account.clone();
                entry.addresses.retain(|address| !extra.contains(address));
                entry
            }
        };
        if let AccountOrigin::Mapped { source, .. } = entry.origin
            && let Some(source) = rows::source(self.db, source)?
        {
            entry.addresses = self.qualified(&entry.addresses, entry.domain)?;
            entry.domain = source.domain;
        }
        if let Some(states) = self.states_of(account)? {
            entry.state = states.source.encode();
        }
        Ok(entry)
    }

    /// Appends the name of `domain` to those addresses that are only local parts.
    pub(super) fn qualified(
        &self,
        addresses: &[String],
        domain: crate::DomainId,
    ) -> CommandResult<Vec<String>> {
        let qualify = |text: &String| match text.contains('@') {
            true => Ok(text.clone()),
            false => self.full_address(&(domain, text.clone()).into()),
        };
        addresses.iter().map(qualify).collect()
    }

    /// Applies [`crate::Change::ReleaseAddress`].
    pub(super) fn release_address(
        &mut self,
        id: AccountId,
        address: &HostedAddress,
    ) -> CommandResult<()> {
        let before = self.require_account(id)?;
        let mut extra = rows::extra_addresses(self.db, id)?;
        let tenure = AddressTenure::of(&before, address, &extra, self.db);
        if let Some(obstacle) = tenure.obstacle() {
            let (address, owner) = (self.full_address(address)?, qualified_name(self.db, &before)?);
            return Err(invalid(format!("{owner} cannot give up {address}: {obstacle}")).into());
        }
        let is_name = (before.domain, &before.name) == (address.domain, &address.local);
        if tenure == AddressTenure::Alias {
            return match is_name {
                true => self.remove_account(id),
                false => Err(ChangeRefusedError::ConcurrentModification.into()),
            };
        }
        let is_other = |text: &String| self.address_key(text, before.domain) != Some(address.key());
        let mut account = before.clone();
        account.addresses.retain(is_other);
        extra.retain(is_other);
        rows::put_extra_addresses(self.db, id, &extra)?;
        if is_name && account.user().is_some() {
            // A local user needs a valid name, to remain editable.
            account.name = match is_mapped(&before) {
                true => placeholder_name(&before),
                false => placeholder_name(&before).replace(".~", "~").replace('~', "."),
            };
        }
        if tenure == AddressTenure::Leaver {
            // A retry would take the name back before the account that waits for it.
            self.forget_problems(id)?;
        }
        self.write_account(Some(&before), account)
    }
}
