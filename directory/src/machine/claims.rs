//! Keeps the claims of accounts, through which every account obtains its names and addresses.
//!
//! Only a claim that an account gains is checked. Accounts that an earlier release gave the same
//! address therefore keep it, and can still be edited.

use std::collections::BTreeSet;

use posthouse_cluster::MachineError;
use rusqlite::params;

use super::{
    context::{CommandContext, CommandResult},
    domains::qualified_name,
    references::owners,
    rows,
};
use crate::{
    Account, AccountId, ChangeRefusedError, DocumentSpace, DomainId, Feature, HostedAddress,
    ListFunction,
    claim::{
        Claim, ClaimSpace, ParsedAddress, claimed_addresses, mail_key, owner_label, parse_address,
        parse_mail_key,
    },
};

impl CommandContext<'_> {
    /// Returns the claim key of an address in a local domain.
    pub(super) fn address_key(&self, address: &str, domain: DomainId) -> Option<String> {
        match parse_address(address, domain, self.db)? {
            ParsedAddress::Local(domain, local) => Some(mail_key(domain, &local)),
            ParsedAddress::External(_) => None,
        }
    }

    /// Returns another account to which an address is assigned: any but the mapped user of that name.
    pub(super) fn assignee(
        &self,
        key: &str,
        except: AccountId,
    ) -> CommandResult<Option<AccountId>> {
        let sql = "select account from claim where space in (1, 2) and key = ?1
                   union all select account from claim
                   where space = 7 and key > ?1 || ' ' and key < ?1 || '!'";
        let mut found = rows::query_ids(self.db, sql, [key])?;
        if let Some((list, _)) = ListFunction::split(key) {
            let claim = Claim { space: ClaimSpace::GroupMail, key: list.to_owned() };
            if let Some(group) = rows::claimant(self.db, &claim)?
                && self.is_mailing_list(group)?
            {
                found.push(group);
            }
        }
        Ok(found.into_iter().find(|id| *id != except))
    }

    /// Returns another account that has an address in any way.
    pub(super) fn other_owner(
        &self,
        key: &str,
        except: AccountId,
    ) -> CommandResult<Option<AccountId>> {
        let recipient = owners(self.db, key)?.into_iter().find(|id| *id != except);
        Ok(self.assignee(key, except)?.or(recipient))
    }

    /// Returns the account that denies a claim to `account`.
    pub(super) fn rival(
        &self,
        account: AccountId,
        claim: &Claim,
    ) -> CommandResult<Option<AccountId>> {
        match (rows::claimant(self.db, claim)?, claim.address_key()) {
            (Some(owner), _) => Ok(Some(owner).filter(|owner| *owner != account)),
            (None, Some(key)) if self.supports(Feature::AddressOwners)? => {
                self.assignee(key, account)
            }
            (None, _) => Ok(None),
        }
    }

    fn is_mailing_list(&self, group: AccountId) -> CommandResult<bool> {
        self.has_document(DocumentSpace::MailingList, group.0.as_bytes())
    }

    /// Refuses a local edit that gives an account an address of another one. Unlike a source, it
    /// cannot take the address that a mapped user has by name.
    pub(super) fn check_gained_addresses(
        &self,
        before: Option<&Account>,
        account: &Account,
    ) -> CommandResult<()> {
        if !self.supports(Feature::AddressOwners)? {
            return self.check_old_implicit_addresses(before, account);
        }
        let is_list = self.is_mailing_list(account.id)?;
        let known = before.map(|before| claimed_addresses(before, is_list, self.db));
        self.check_free(account, claimed_addresses(account, is_list, self.db), known)
    }

    /// Refuses to make a mailing list of a group if an address such as `news-help` is taken.
    pub(super) fn check_list_addresses(&self, group: AccountId) -> CommandResult<()> {
        match rows::account(self.db, group)? {
            Some(group) if self.supports(Feature::AddressOwners)? => {
                let known = claimed_addresses(&group, false, self.db);
                self.check_free(&group, claimed_addresses(&group, true, self.db), Some(known))
            }
            _ => Ok(()),
        }
    }

    /// Refuses the `wanted` addresses that another account has, unless they are `known` already.
    pub(super) fn check_free(
        &self,
        account: &Account,
        wanted: Vec<HostedAddress>,
        known: Option<Vec<HostedAddress>>,
    ) -> CommandResult<()> {
        let known = known.unwrap_or_default();
        for key in wanted.iter().filter(|one| !known.contains(one)).map(HostedAddress::key) {
            if let Some(owner) = self.other_owner(&key, account.id)? {
                let claim = Claim { space: ClaimSpace::Mail, key };
                return Err(self.conflict_error(account, &claim, owner)?.into());
            }
        }
        Ok(())
    }

    /// Replaces the account's stored claims with its current ones.
    pub(super) fn update_claims(&mut self, account: &Account) -> CommandResult<()> {
        let wanted = self.wanted_claims(account)?;
        let present = self.claims_of(account.id)?;
        self.effect.is_altered |= present != wanted;
        self.note_owners(present.symmetric_difference(&wanted))?;
        for stale in present.difference(&wanted) {
            let sql = "delete from claim where space = ? and key = ?";
            self.db.prepare_cached(sql)?.execute(params![stale.space as u8, stale.key])?;
            self.effect.claims_released = true;
        }
        for new in wanted.difference(&present) {
            if let Some(owner) = self.rival(account.id, new)? {
                return Err(self.conflict_error(account, new, owner)?.into());
            }
            self.insert_claim(account.id, new)?;
        }
        Ok(())
    }

    pub(super) fn insert_claim(&self, account: AccountId, claim: &Claim) -> CommandResult<()> {
        let sql = "insert into claim (space, key, account) values (?, ?, ?)";
        let row = params![claim.space as u8, claim.key, account.0.as_bytes()];
        self.db.prepare_cached(sql)?.execute(row)?;
        Ok(())
    }

    /// Builds the error for a claim that belongs to `owner`.
    pub(super) fn conflict_error(
        &self,
        account: &Account,
        claim: &Claim,
        owner: AccountId,
    ) -> CommandResult<ChangeRefusedError> {
        let owner = match rows::account(self.db, owner)? {
            Some(owner) if self.supports(Feature::AddressOwners)? => {
                owner_label(&owner, account, qualified_name(self.db, &owner)?)
            }
            Some(owner) => qualified_name(self.db, &owner)?,
            None => "another account".into(),
        };
        Ok(ChangeRefusedError::AddressTaken {
            address: self.describe_claim(account, claim)?,
            owner,
        })
    }

    /// Formats a claim as the name or address that users know.
    fn describe_claim(&self, account: &Account, claim: &Claim) -> CommandResult<String> {
        let key = match claim.space {
            ClaimSpace::Login | ClaimSpace::Principal => return Ok(claim.key.clone()),
            ClaimSpace::GroupName => return Ok(account.name.clone()),
            _ => claim.address_key().unwrap_or(&claim.key),
        };
        match parse_mail_key(key) {
            Some((domain, local)) => self.full_address(&(domain, local.to_owned()).into()),
            None => Ok(account.name.clone()),
        }
    }

    pub(super) fn full_address(&self, address: &HostedAddress) -> CommandResult<String> {
        let host = rows::domain(self.db, address.domain)?.map(|one| one.name).unwrap_or_default();
        Ok(format!("{}@{host}", address.local))
    }

    /// Reads the stored claims of an account.
    pub(super) fn claims_of(&self, id: AccountId) -> CommandResult<BTreeSet<Claim>> {
        let mut statement =
            self.db.prepare_cached("select space, key from claim where account = ?")?;
        let mut found = statement.query([id.0.as_bytes()])?;
        let mut claims = BTreeSet::new();
        while let Some(row) = found.next()? {
            let space = match row.get::<_, u8>(0)? {
                1 => ClaimSpace::Mail,
                2 => ClaimSpace::GroupMail,
                3 => ClaimSpace::GroupName,
                4 => ClaimSpace::Login,
                5 => ClaimSpace::Principal,
                6 => ClaimSpace::UserName,
                7 => ClaimSpace::Alias,
                number => {
                    return Err(
                        MachineError::Corrupt(format!("unknown claim space {number}")).into()
                    );
                }
            };
            claims.insert(Claim { space, key: row.get(1)? });
        }
        Ok(claims)
    }
}
