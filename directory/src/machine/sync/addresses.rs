//! The rules of a sync for former addresses, and for the hosted addresses of contacts.

use super::{CommandContext, CommandResult, addressing, rows};
use crate::{
    Account, AccountId, AccountKind, ChangeRefusedError, Feature, SourceAttributes,
    claim::{Claim, ClaimSpace, is_mapped, mail_key, name_address},
};

impl CommandContext<'_> {
    /// Returns whether `account` keeps its former primary address. A group must not keep one
    /// that is now a user's. A group that has lost all its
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
    pub(in crate::machine) fn had_name_address(&self, user: &Account) -> CommandResult<bool> {
        if addressing::load(self.db, user.id)?.is_name_withheld {
            return Ok(false);
        }
        let attributes = self.load_document::<SourceAttributes>(user.id)?;
        Ok(!user.addresses.is_empty() || attributes.is_none_or(|one| !one.without_mailbox))
    }

    /// Denies a user the address of a new name if an alias, a local group or a mailing list has it.
    pub(super) fn withhold_name_address(
        &mut self,
        before: Option<&Account>,
        account: &Account,
        problems: &mut Vec<String>,
    ) -> CommandResult<()> {
        let Some(address) = name_address(account) else { return Ok(()) };
        let is_new = before.is_none_or(|before| name_address(before).as_ref() != Some(&address));
        let was_withheld = addressing::load(self.db, account.id)?.is_name_withheld;
        if !(is_new || was_withheld) || !self.supports(Feature::AddressOwners)? {
            return Ok(());
        }
        let claim = Claim { space: ClaimSpace::UserName, key: mail_key(address.0, &address.1) };
        let owner = match self.assigned_owner(&address, account.id)? {
            Some(_) => None,
            None => self.assignee(&claim.key, account.id)?,
        };
        if let Some(owner) = owner {
            let problem = self.conflict_text(account, &claim, owner)?;
            problems.extend(Some(problem).filter(|problem| !problems.contains(problem)));
        }
        if was_withheld != owner.is_some() {
            self.note_owners(&self.claims_of(account.id)?)?;
            self.edit_addressing(account.id, |one| one.is_name_withheld = owner.is_some())?;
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
