//! Makes stored addresses follow their accounts. This module finds the addresses that changed their
//! owner during a command and records their history; `rewrite` updates the references to them.
//!
//! Nothing here refuses a command, because a rename by a source or a removal must always succeed.

mod replacements;
mod rewrite;

use std::{
    collections::{BTreeMap, BTreeSet},
    iter::once,
};

use rusqlite::Connection;

use super::{
    context::{CommandContext, CommandResult},
    replay::Rule,
    rows,
};
use crate::{
    AccountId, AddressHistory, Domain, DomainId, Feature, FormerDomainName, FormerOwner,
    LostAddresses,
    claim::{
        Claim, ClaimSpace, is_mapped, listed_addresses, mail_key, name_address, parse_mail_key,
    },
    former_address::placeholder,
};
use replacements::{LocalAddress, Replacements};
pub(crate) use rewrite::updated_document;

/// What a command has done to addresses so far. It is evaluated at the end of the command, so that
/// intermediate states, such as those of two users who swap their addresses, have no effect.
#[derive(Debug, Default)]
pub(crate) struct AddressChanges {
    /// The owners before the command, by claim key.
    previous_owners: BTreeMap<String, Vec<AccountId>>,
    released_domain_names: BTreeMap<String, DomainId>,
    /// The accounts into which others were merged.
    successors: BTreeSet<AccountId>,
}

impl AddressChanges {
    /// Counts the addresses of a merged account as having belonged to its successor all along.
    pub(super) fn merge(&mut self, twin: AccountId, keep: AccountId) {
        self.successors.insert(keep);
        for owner in self.previous_owners.values_mut().flatten().filter(|owner| **owner == twin) {
            *owner = keep;
        }
    }
}

/// Returns the accounts that receive mail at the address with this claim key, as
/// `Index::recipients` does. A group is last.
pub(super) fn owners(db: &Connection, key: &str) -> CommandResult<Vec<AccountId>> {
    let claimant = |space| rows::claimant(db, &Claim { space, key: key.to_owned() });
    let group = claimant(ClaimSpace::GroupMail)?;
    let mut owner = claimant(ClaimSpace::Mail)?;
    if owner.is_none() {
        let group = group.map(|id| rows::account(db, id)).transpose()?.flatten();
        if !group.as_ref().is_some_and(is_mapped) {
            owner = claimant(ClaimSpace::UserName)?;
        }
        if let Some(user) = owner
            && super::addressing::load(db, user)?.is_name_withheld
        {
            owner = None;
        }
    }
    Ok(owner.into_iter().chain(group).collect())
}

/// Returns the first local address at which an account receives mail.
fn current_address(db: &Connection, id: AccountId) -> CommandResult<Option<LocalAddress>> {
    let Some(account) = rows::account(db, id)? else { return Ok(None) };
    let candidates = listed_addresses(&account, db).into_iter().chain(name_address(&account));
    for (domain, local) in candidates {
        if owners(db, &mail_key(domain, &local))?.contains(&id) {
            return Ok(Some((domain, local)));
        }
    }
    Ok(None)
}

impl CommandContext<'_> {
    /// Remembers the owners of the addresses among `claims`, which are about to change.
    pub(super) fn note_owners<'c>(
        &mut self,
        claims: impl IntoIterator<Item = &'c Claim>,
    ) -> CommandResult<()> {
        use ClaimSpace::{GroupMail, Mail, UserName};
        if !self.has_rule(Rule::AddressHistory)? {
            return Ok(());
        }
        for claim in claims {
            if matches!(claim.space, Mail | GroupMail | UserName) {
                let present = owners(self.db, &claim.key)?;
                self.effect.addresses.previous_owners.entry(claim.key.clone()).or_insert(present);
            }
        }
        Ok(())
    }

    /// Records the names that a domain gives up. `after` is `None` if the domain is removed.
    pub(super) fn note_domain_names(
        &mut self,
        before: &Domain,
        after: Option<&Domain>,
    ) -> CommandResult<()> {
        if !self.has_rule(Rule::AddressHistory)? {
            return Ok(());
        }
        for name in once(&before.name).chain(&before.aliases) {
            let is_own_name = after.is_some_and(|after| after.name == *name);
            let is_alias = after.is_some_and(|after| after.aliases.contains(name));
            if is_own_name || (is_alias && *name != before.name) {
                continue;
            }
            let released = (!is_alias).then_some(self.at);
            let known = self.load_document::<FormerDomainName>(name.clone())?;
            let was_own_name = !is_alias
                && known.is_some_and(|known| known.allows_login && known.domain == before.id)
                && self.supports(Feature::AddressOwners)?;
            let record = FormerDomainName {
                domain: before.id,
                allows_login: is_alias,
                released,
                was_own_name,
            };
            self.save_document(name.clone(), Some(&record))?;
            if !is_alias {
                self.effect.addresses.released_domain_names.insert(name.clone(), before.id);
            }
        }
        Ok(())
    }

    /// Updates the history of the addresses that the command has changed, and all references to them.
    pub(super) fn follow_addresses(&mut self) -> CommandResult<()> {
        let changes = std::mem::take(&mut self.effect.addresses);
        let mut moved = BTreeMap::new();
        let mut new_owners = changes.successors;
        for (key, before) in changes.previous_owners {
            let after = owners(self.db, &key)?;
            new_owners.extend(after.iter().copied().filter(|id| !before.contains(id)));
            // An address that a user shares with a group keeps its meaning while one of them has it.
            if before.iter().any(|id| after.contains(id)) {
                continue;
            }
            if let Some(address) = self.change_owner(&key, before.first().copied(), &after)? {
                moved.insert(key, address);
            }
        }
        for account in new_owners {
            moved.extend(self.waiting_references(account)?);
        }
        if moved.is_empty() && changes.released_domain_names.is_empty() {
            return Ok(());
        }
        let replacements = Replacements::new(self.db, moved, changes.released_domain_names)?;
        self.rewrite_references(&replacements)
    }

    /// Records a change of owner. Returns the address by which references must be replaced, if any.
    fn change_owner(
        &mut self,
        key: &str,
        before: Option<AccountId>,
        after: &[AccountId],
    ) -> CommandResult<Option<LocalAddress>> {
        let mut history = self.load_document::<AddressHistory>(key.to_owned())?.unwrap_or_default();
        let former = match before {
            Some(account) => Some(FormerOwner { account, released: self.at, reused: None }),
            None => history.owners.pop_if(|last| last.reused.is_none()),
        };
        let Some(former) = former else { return Ok(None) };
        let is_regained = after.contains(&former.account);
        let reused = (!after.is_empty()).then_some(self.at);
        if !is_regained {
            history.owners.push(FormerOwner { reused, ..former });
            self.index_lost_address(former.account, key)?;
        }
        self.save_document(key.to_owned(), (!history.owners.is_empty()).then_some(&history))?;
        Ok(match self.replacement_address(former.account)? {
            Some(address) if before.is_some() => Some(address),
            None if reused.is_some() && !is_regained => {
                parse_mail_key(key).map(|(domain, _)| (domain, placeholder(former.account)))
            }
            // Either the references followed when the address was released, or they wait for their
            // account to be restored.
            Some(_) | None => None,
        })
    }

    /// Returns the address to which references follow an account. A user who is being removed has
    /// none, so references stay with an address that is kept as an alias.
    fn replacement_address(&self, account: AccountId) -> CommandResult<Option<LocalAddress>> {
        let is_being_removed = self.load_document::<crate::MailboxTransfer>(account)?.is_some();
        match is_being_removed && self.supports(Feature::AddressOwners)? {
            true => Ok(None),
            false => current_address(self.db, account),
        }
    }

    pub(super) fn index_lost_address(
        &mut self,
        account: AccountId,
        key: &str,
    ) -> CommandResult<()> {
        let mut lost = self.load_document::<LostAddresses>(account)?.unwrap_or_default();
        if lost.keys.iter().any(|known| known == key) {
            return Ok(());
        }
        lost.keys.push(key.to_owned());
        self.save_document(account, Some(&lost))
    }

    /// Returns the replacements for references that have waited for this account to have an address
    /// again.
    fn waiting_references(
        &self,
        account: AccountId,
    ) -> CommandResult<BTreeMap<String, LocalAddress>> {
        let mut moved = BTreeMap::new();
        let Some(lost) = self.load_document::<LostAddresses>(account)? else { return Ok(moved) };
        let Some(address) = self.replacement_address(account)? else { return Ok(moved) };
        for key in lost.keys {
            let Some((domain, _)) = parse_mail_key(&key) else { continue };
            let history = self.load_document::<AddressHistory>(key.clone())?.unwrap_or_default();
            for former in history.owners.iter().filter(|one| one.account == account) {
                let waiting = match former.reused {
                    Some(_) => mail_key(domain, &placeholder(account)),
                    None => key.clone(),
                };
                moved.insert(waiting, address.clone());
            }
        }
        Ok(moved)
    }
}
