//! The rules of a sync for former addresses, and for the hosted addresses of contacts.

use super::{CommandContext, CommandResult, rows};
use crate::{
    Account, AccountId, AccountKind, ChangeRefusedError, DomainId, Feature, SourceAttributes,
    claim::{Claim, ClaimSpace, assigned_addresses, is_mapped, mail_key},
};

impl CommandContext<'_> {
    /// Returns whether `account` keeps its former primary address. A group shares its addresses
    /// with users, so it must not keep one that is now a user's. A group that has lost all its
    /// addresses is meant to receive no mail.
    pub(super) fn keeps_former_address(&self, account: &Account, old: &str) -> CommandResult<bool> {
        if !matches!(account.kind, AccountKind::Group(_)) {
            return Ok(matches!(account.kind, AccountKind::User(_)));
        }
        let Some(key) = self.address_key(old, account.domain) else { return Ok(false) };
        for space in [ClaimSpace::Mail, ClaimSpace::UserName] {
            if rows::claimant(self.db, &Claim { space, key: key.clone() })?.is_some() {
                return Ok(false);
            }
        }
        Ok(!account.addresses.is_empty() && self.supports(Feature::SyncAddressRules)?)
    }

    /// Returns whether the user received mail under its name, so that a rename must keep it.
    pub(super) fn had_name_address(&self, user: &Account) -> CommandResult<bool> {
        let attributes = self.load_document::<SourceAttributes>(user.id)?;
        Ok(!user.addresses.is_empty() || attributes.is_none_or(|one| !one.without_mailbox))
    }

    /// Takes the addresses that the source has just assigned to a user or room away from the groups
    /// that have merely kept them. Otherwise the members would receive that user's mail.
    pub(super) fn reclaim_from_groups(
        &mut self,
        before: Option<&Account>,
        account: &Account,
        assigned: &[(DomainId, String)],
    ) -> CommandResult<()> {
        if !matches!(account.kind, AccountKind::User(_) | AccountKind::Resource(_)) {
            return Ok(());
        }
        let known = before.map(|before| assigned_addresses(before, self.db)).unwrap_or_default();
        for (domain, local) in assigned.iter().filter(|address| !known.contains(address)) {
            let claim = Claim { space: ClaimSpace::GroupMail, key: mail_key(*domain, local) };
            if let Some(group) = rows::claimant(self.db, &claim)?
                && self.supports(Feature::SyncAddressRules)?
            {
                self.reclaim_address(group, &claim, account)?;
            }
        }
        Ok(())
    }

    /// Returns whether `owner` is a synchronised contact that gives its address up to `claimant`,
    /// so that it does not matter which of two connections is synchronised first.
    pub(super) fn contact_yields(
        &self,
        owner: &Account,
        claimant: &Account,
    ) -> CommandResult<bool> {
        let is_contact = |account: &Account| matches!(account.kind, AccountKind::Contact(_));
        Ok(is_contact(owner)
            && is_mapped(owner)
            && !is_contact(claimant)
            && self.supports(Feature::SyncAddressRules)?)
    }

    /// Describes a claim that belongs to `owner`. An owner of the same name is described by its
    /// origin, because its name would explain nothing.
    pub(super) fn conflict_text(
        &self,
        account: &Account,
        claim: &Claim,
        owner: AccountId,
    ) -> CommandResult<String> {
        let error = self.conflict_error(account, claim, owner)?;
        match &error {
            ChangeRefusedError::AddressTaken { address, owner: name }
                if address == name && self.supports(Feature::SyncAddressRules)? =>
            {
                Ok(match is_mapped(&self.require_account(owner)?) {
                    true => format!("{address} belongs to another synchronised account"),
                    false => format!("{address} belongs to a local account"),
                })
            }
            _ => Ok(error.to_string()),
        }
    }
}
