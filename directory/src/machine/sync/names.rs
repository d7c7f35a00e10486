//! Decides the names and login names of synchronised accounts when several want the same one.

use super::{CommandContext, CommandResult, Rule, addressing, qualified_name, rows, validate};
use crate::{
    Account, AccountId, AccountKind, AccountState, Feature, SourceState,
    claim::{Claim, ClaimSpace, is_mapped, mail_key},
    name,
};

impl CommandContext<'_> {
    /// Normalises the name from the source. If it is invalid or taken, the account keeps the name
    /// that it has, or else is disabled under a placeholder.
    pub(super) fn choose_name(
        &mut self,
        before: Option<&Account>,
        account: &mut Account,
        problems: &mut Vec<String>,
    ) -> CommandResult<()> {
        let named = before.filter(|before| validate::normalised_name(before).is_some());
        let problem = match validate::normalised_name(account) {
            None => Some(format!("{:?} is not a valid name", account.name)),
            Some(normal) => {
                account.name = normal;
                self.name_conflict(named, account)?
            }
        };
        let Some(problem) = problem else { return Ok(()) };
        match named {
            Some(before) if self.supports(Feature::AccountLinks)? => {
                (account.domain, account.name) = (before.domain, before.name.clone());
            }
            _ => {
                account.name = placeholder_name(account);
                if account.state == AccountState::Enabled {
                    account.state = AccountState::Disabled(problem.clone());
                }
            }
        }
        problems.push(problem);
        Ok(())
    }

    /// Returns an error text if another account has this account's name and does not give it up.
    /// `named` is the stored account, if it has a name of its own.
    fn name_conflict(
        &mut self,
        named: Option<&Account>,
        account: &Account,
    ) -> CommandResult<Option<String>> {
        let space = match account.kind {
            AccountKind::User(_) if self.has_rule(Rule::NameClaims)? => ClaimSpace::UserName,
            AccountKind::User(_) => ClaimSpace::Mail,
            AccountKind::Group(_) => ClaimSpace::GroupName,
            AccountKind::Contact(_) | AccountKind::Alias(_) | AccountKind::Resource(_) => {
                return Ok(None);
            }
        };
        let claim = Claim { space, key: mail_key(account.domain, &account.name) };
        let Some(owner) = rows::claimant(self.db, &claim)?.filter(|id| *id != account.id) else {
            return Ok(None);
        };
        let holder = self.require_account(owner)?;
        if is_mapped(&holder) && self.supports(Feature::AccountLinks)? {
            let is_swap = self.wants_name_of(&holder, named)?;
            if is_swap || succeeds(&holder, account, named.is_some()) {
                self.give_up_name(&holder, is_swap)?;
                return Ok(None);
            }
        }
        Ok(Some(self.conflict_text(account, &claim, owner)?))
    }

    /// Returns whether the entry of `holder` waits for the name that `other` has.
    fn wants_name_of(&self, holder: &Account, other: Option<&Account>) -> CommandResult<bool> {
        let Some((entry, other)) = self.degraded_entry(holder.id)?.zip(other) else {
            return Ok(false);
        };
        let domain = addressing::load(self.db, holder.id)?.domain().unwrap_or(entry.domain);
        Ok(domain == other.domain && name::fold(&entry.name) == other.name)
    }

    /// Gives `holder` a placeholder name. Its mailbox stays with it.
    fn give_up_name(&mut self, holder: &Account, keeps_address: bool) -> CommandResult<()> {
        let mut account = Account { name: placeholder_name(holder), ..holder.clone() };
        let key = mail_key(holder.domain, &holder.name);
        if keeps_address
            && holder.user().is_some()
            && self.had_name_address(holder)?
            && self.assignee(&key, holder.id)?.is_none()
            && !holder
                .addresses
                .iter()
                .any(|one| self.address_key(one, holder.domain).as_ref() == Some(&key))
        {
            let address = qualified_name(self.db, holder)?;
            let extra =
                [rows::extra_addresses(self.db, holder.id)?, vec![address.clone()]].concat();
            rows::put_extra_addresses(self.db, holder.id, &extra)?;
            account.addresses.push(address);
        }
        self.drop_conflicts(&mut account, &[], &mut Vec::new())?;
        self.write_account(Some(holder), account)
    }

    /// Takes a login name or a principal from an account whose entry or source is gone. Returns
    /// false if the owner keeps it.
    pub(super) fn reclaim_login(&mut self, owner: AccountId, claim: &Claim) -> CommandResult<bool> {
        if !matches!(claim.space, ClaimSpace::Login | ClaimSpace::Principal)
            || !self.supports(Feature::AccountLinks)?
        {
            return Ok(false);
        }
        let before = self.require_account(owner)?;
        let is_disconnected = before.state.source_state() == Some(SourceState::Disconnected);
        if !is_mapped(&before) || !(is_disconnected || before.state.view().has_left_source()) {
            return Ok(false);
        }
        let mut account = before.clone();
        if let AccountKind::User(user) = &mut account.kind {
            user.login_names.retain(|login| *login != claim.key);
            user.principals.retain(|principal| *principal != claim.key);
        }
        self.drop_conflicts(&mut account, &[], &mut Vec::new())?;
        self.write_account(Some(&before), account)?;
        Ok(true)
    }
}

/// Returns whether `account` gets the name of an account whose entry was deleted. A new entry that
/// may be the same person or group does not, because it should probably be linked to that account.
fn succeeds(holder: &Account, account: &Account, is_established: bool) -> bool {
    let is_deleted = holder.state.source_state() == Some(SourceState::Removed);
    is_deleted
        && account.state.is_in_use()
        && (is_established || is_another_person(holder, account))
}

fn is_another_person(one: &Account, other: &Account) -> bool {
    let Some((person, other_person)) = one.person().zip(other.person()) else { return false };
    let differ = |a: &str, b: &str| name::fold_whitespace(a) != name::fold_whitespace(b);
    match person.surname.is_empty() || other_person.surname.is_empty() {
        true => differ(&one.display_name, &other.display_name),
        false => {
            differ(&person.surname, &other_person.surname)
                || differ(&person.given_name, &other_person.given_name)
        }
    }
}

/// Returns a placeholder name that no account can claim, because `~` is not allowed in names.
pub(in crate::machine) fn placeholder_name(account: &Account) -> String {
    let tail = account.id.0.simple().to_string().split_off(24);
    let mut name: String = name::fold(&account.name)
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_') { c } else { '_' })
        .collect();
    name.truncate(48);
    format!("{name}~{tail}")
}
