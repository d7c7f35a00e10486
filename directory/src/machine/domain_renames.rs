//! Makes the addresses of accounts and the patterns of templates follow the name of their domain.

use serde_json::Value;

use super::{
    context::{CommandContext, CommandResult},
    rows,
};
use crate::{
    Account, AccountKind, DocumentSpace, Domain, DomainRenames, Feature,
    claim::{Claim, ClaimSpace},
};

impl CommandContext<'_> {
    /// See [`crate::Directory::domain_renames`].
    pub(super) fn domain_renames(&self) -> CommandResult<DomainRenames> {
        let records = self.load_documents()?;
        if records.is_empty() || !self.supports(Feature::AddressOwners)? {
            return Ok(DomainRenames::default());
        }
        let domains: Vec<Domain> = rows::all(self.db, "domain")?;
        let name_of = |id| Some(domains.iter().find(|domain| domain.id == id)?.name.clone());
        Ok(DomainRenames::from_records(records, self.db, name_of))
    }

    /// Updates the addresses in the former name of a stored domain, and in the aliases it has lost.
    pub(super) fn follow_domain(&mut self, before: &Domain, after: &Domain) -> CommandResult<()> {
        if !self.supports(Feature::AddressOwners)? {
            return Ok(());
        }
        let lost = before.aliases.iter().filter(|alias| !after.aliases.contains(alias));
        let former = lost.chain([&before.name]).filter(|name| **name != after.name);
        self.follow_renames(&DomainRenames(
            former.map(|name| (name.clone(), after.name.clone())).collect(),
        ))
    }

    /// The address of a contact stays, because it may be external from now on.
    pub(super) fn follow_renames(&mut self, renames: &DomainRenames) -> CommandResult<()> {
        if renames.is_empty() {
            return Ok(());
        }
        let sql = "select id from account where kind in (1, 3, 5) order by id";
        for id in rows::query_ids(self.db, sql, [])? {
            let before = self.require_account(id)?;
            let addresses = self.renamed_addresses(&before, &before.addresses, renames)?;
            if addresses != before.addresses {
                let extra = rows::extra_addresses(self.db, id)?;
                let extra = self.renamed_addresses(&before, &extra, renames)?;
                rows::put_extra_addresses(self.db, id, &extra)?;
                self.save_account(Some(&before), Account { addresses, ..before.clone() })?;
            }
        }
        self.rename_template_patterns(renames)
    }

    /// Templates are edited as plain JSON, because their type is not known to this crate.
    fn rename_template_patterns(&mut self, renames: &DomainRenames) -> CommandResult<()> {
        for (key, text) in rows::documents(self.db, DocumentSpace::Template)? {
            let Ok(before) = serde_json::from_str::<Value>(&text) else { continue };
            let mut template = before.clone();
            let patterns = template.get_mut("addresses").and_then(Value::as_array_mut);
            for pattern in patterns.into_iter().flatten() {
                if let Some(new) = pattern.as_str().and_then(|old| renames.renamed(old.trim())) {
                    *pattern = new.into();
                }
            }
            if template != before {
                self.write_document(DocumentSpace::Template, key, Some(template.to_string()))?;
            }
        }
        Ok(())
    }

    fn renamed_addresses(
        &mut self,
        account: &Account,
        addresses: &[String],
        renames: &DomainRenames,
    ) -> CommandResult<Vec<String>> {
        let mut all = Vec::new();
        for address in addresses {
            let address = match renames.renamed(address) {
                Some(new) if self.secure_claim(account, &new)? => new,
                _ => address.clone(),
            };
            if !all.contains(&address) {
                all.push(address);
            }
        }
        Ok(all)
    }

    /// Returns whether the account has the claim to an address, or could be given it. A claim names
    /// the domain by its id, so it is missing only if an earlier release has dropped it.
    fn secure_claim(&mut self, account: &Account, address: &str) -> CommandResult<bool> {
        let Some(key) = self.address_key(address, account.domain) else { return Ok(false) };
        let is_group = matches!(account.kind, AccountKind::Group(_));
        let claim =
            Claim { space: if is_group { ClaimSpace::GroupMail } else { ClaimSpace::Mail }, key };
        if rows::claimant(self.db, &claim)? == Some(account.id) {
            return Ok(true);
        }
        let is_free = self.other_owner(&claim.key, account.id)?.is_none();
        if is_free {
            self.note_owners([&claim])?;
            self.insert_claim(account.id, &claim)?;
        }
        Ok(is_free)
    }
}
