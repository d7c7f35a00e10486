//! Prevents a SCIM client from granting administrative rights, and from taking the mail or the
//! login of an account that belongs to no source or to another one.

use std::collections::HashSet;

use axum::http::StatusCode;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountKindView, DocumentSpace, Rights, name,
};

use crate::{
    error::{Result, ScimError},
    tenant::Tenant,
};

pub(crate) fn login(account: &Account) -> Option<&String> {
    account.user()?.login_names.first()
}

pub(crate) fn members(account: &Account) -> &[AccountId] {
    if let AccountKind::Group(group) = &account.kind { &group.members } else { &[] }
}

fn taken(name: &str) -> ScimError {
    ScimError::uniqueness(format!(
        "{name} belongs to another account in Posthouse. Rename or delete that account, or remove \
         the address from it. To link a local user, give it the name of the new user first."
    ))
}

impl Tenant<'_> {
    /// Checks a write. `before` is the account that the previous attributes map to. Only what the
    /// request adds is refused, so that an existing conflict never blocks a deactivation.
    pub(crate) fn check(&self, before: Option<&Account>, account: &mut Account) -> Result<()> {
        if let Some(before) = before {
            self.check_rights(before, account)?;
        }
        let namesake = before.is_none().then(|| self.linkable_namesake(account)).flatten();
        // A deleted user is not protected, because the directory reports that conflict itself.
        if let Some(login) = login(account).filter(|new| before.and_then(login) != Some(new))
            && let Some(owner) = self.directory.user_by_login(login)
            && owner.id != account.id
            && namesake.as_ref().is_none_or(|namesake| namesake.id != owner.id)
            && (!self.owns(&owner) || self.contains(owner.id))
        {
            return Err(taken(login));
        }
        let mut previous = before.map(|before| self.claimed_addresses(before)).unwrap_or_default();
        // The namesake keeps its addresses, and brings them along if it is linked.
        if let Some(namesake) = namesake {
            previous.extend(self.directory.addresses_of(namesake.id));
            previous.extend(self.claimed_addresses(&namesake));
        }
        let held = self.directory.addresses_of(account.id);
        for address in self.claimed_addresses(account) {
            if held.contains(&address) || !self.is_reserved(&address, account.id) {
                continue;
            }
            if !previous.contains(&address) {
                return Err(taken(&address));
            }
            account.addresses.retain(|listed| *listed != address);
        }
        Ok(())
    }

    /// Refuses to pass administrative rights to another person.
    fn check_rights(&self, before: &Account, account: &Account) -> Result<()> {
        let known: HashSet<_> = members(before).iter().collect();
        let detail = if members(account).iter().any(|member| !known.contains(member)) {
            "The group grants administrative rights in Posthouse, so SCIM cannot add members."
        } else if login(before) != login(account) {
            "The user has administrative rights in Posthouse, so SCIM cannot change the userName."
        } else {
            return Ok(());
        };
        let mut with_groups =
            self.directory.memberships(account.id).into_iter().chain([account.id]);
        match with_groups.any(|id| self.has_rights(id)) {
            true => Err(ScimError::new(StatusCode::FORBIDDEN, detail)),
            false => Ok(()),
        }
    }

    /// Returns whether the account itself has a role, may act as other users or may search the
    /// archive.
    fn has_rights(&self, id: AccountId) -> bool {
        let has_role = self.directory.entry(id).is_some_and(|entry| match entry.view().kind {
            AccountKindView::User(user) => user.rights != Rights::None,
            AccountKindView::Group(group) => group.rights != Rights::None,
            _ => false,
        });
        let has_document = |space| !self.directory.documents(space, id.0.as_bytes()).is_empty();
        has_role || has_document(DocumentSpace::Proxy) || has_document(DocumentSpace::ArchiveRight)
    }

    /// Returns the account's addresses, including the one that is formed from a user's name.
    fn claimed_addresses(&self, account: &Account) -> Vec<String> {
        let domain = self.directory.domains().into_iter().find(|one| one.id == account.domain);
        let implicit = account.user().and(domain).map(|d| format!("{}@{}", account.name, d.name));
        account.addresses.iter().cloned().chain(implicit).collect()
    }

    /// Returns whether an address belongs to an account outside this source, or is the user name of
    /// another user. The directory resolves all other conflicts within the source.
    fn is_reserved(&self, address: &str, claimant: AccountId) -> bool {
        let is_alias = name::split(address).is_some_and(|(local, host)| {
            let domain = self.directory.domain_by_name(&host);
            let mut named =
                domain.into_iter().flat_map(|d| self.directory.entries_by_name(d.id, &local));
            named.any(|entry| matches!(entry.view().kind, AccountKindView::Alias(_)))
        });
        let by_login = self.directory.user_by_login(address);
        let owners = self.directory.accounts_by_address(address).into_iter().chain(by_login);
        is_alias
            || owners.filter(|owner| owner.id != claimant).any(|owner| {
                let is_user_name = login(&owner).is_some_and(|login| login == address);
                !self.owns(&owner) || (is_user_name && self.contains(owner.id))
            })
    }
}
