//! Looks at the routes that mail takes through aliases, groups and forwards.

use std::sync::Arc;

use posthouse_cluster::Timestamp;

use super::Directory;
use crate::{
    Account, AccountId, AccountKind, AccountKindView, AccountState, AccountStateView,
    AddressHistory, DeliveryTarget, DomainId, SenderIdentity, SenderResolution, UnreadableDocument,
    claim::mail_key, name,
};

impl Directory {
    /// Returns `false` if no account can refuse a sender, so that [`Self::resolve_for`] is not needed.
    pub fn has_sender_restrictions(&self) -> bool {
        self.read(|index| index.has_sender_restrictions())
    }

    /// Resolves `address` without the accounts that refuse `sender`, wherever they are on the way.
    pub fn resolve_for(
        &self,
        address: &str,
        sender: SenderIdentity<'_>,
    ) -> Result<SenderResolution, UnreadableDocument> {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.resolve_for(address, sender, now))
    }

    /// Returns whether the account's own sender restrictions admit the sender.
    pub fn accepts_sender(
        &self,
        account: AccountId,
        sender: SenderIdentity<'_>,
    ) -> Result<bool, UnreadableDocument> {
        self.read(|index| index.accepts_sender(account, sender))
    }

    /// Returns the targets that remain of `address` after the sender restrictions and a user's mail
    /// limits, or `None` if these exclude nothing.
    pub fn restricted_targets(
        &self,
        address: &str,
        sender: SenderIdentity<'_>,
    ) -> Result<Option<Vec<DeliveryTarget>>, UnreadableDocument> {
        let SenderResolution { mut targets, refused_by, .. } = self.resolve_for(address, sender)?;
        let mut is_restricted = !refused_by.is_empty();
        if let SenderIdentity::User(user) = sender {
            // The other server of a split domain may know the address.
            if targets.is_empty() && !is_restricted {
                targets.push(DeliveryTarget::Remote(address.to_owned()));
            }
            is_restricted |= self.apply_mail_limits(Some(user), &mut targets)?.any();
        }
        Ok(is_restricted.then_some(targets))
    }

    /// Returns the enabled aliases, each with the account whose address it takes, if there is one.
    pub fn aliases_with_owners(&self) -> Vec<(Account, Option<Arc<Account>>)> {
        let found: Vec<_> = self.read(|index| {
            let aliases = index.sorted_entries().filter_map(|entry| {
                let alias = entry.view();
                let is_alias = matches!(alias.kind, AccountKindView::Alias(_));
                (is_alias && alias.state == AccountStateView::Enabled)
                    .then(|| (entry.clone(), index.recipients(alias.domain, alias.name).next()))
            });
            aliases.collect()
        });
        let loaded = found.into_iter().filter_map(|(alias, owner)| {
            Some((alias.account()?, owner.and_then(|owner| self.account(owner))))
        });
        loaded.collect()
    }

    /// Returns an address that the account gains, and whose mail an alias would take.
    pub fn address_taken_by_alias(
        &self,
        before: Option<&Account>,
        account: &Account,
    ) -> Option<String> {
        if matches!(account.kind, AccountKind::Alias(_)) {
            return None;
        }
        let former = before.map(|before| self.located_addresses(before)).unwrap_or_default();
        let mut gained = self.located_addresses(account);
        gained.retain(|one| !former.contains(one) && self.has_enabled_alias(one.0, &one.1));
        let domains = self.domains();
        let mut addresses = gained.into_iter().filter_map(|(id, local)| {
            Some(format!("{local}@{}", domains.iter().find(|domain| domain.id == id)?.name))
        });
        addresses.find(|one| self.resolve(one).targets != [DeliveryTarget::Mailbox(account.id)])
    }

    fn has_enabled_alias(&self, domain: DomainId, local: &str) -> bool {
        self.entries_by_name(domain, local).iter().filter_map(|entry| entry.account()).any(|one| {
            matches!(one.kind, AccountKind::Alias(_)) && one.state == AccountState::Enabled
        })
    }

    /// Returns the addresses of an account that are in the local domains.
    fn located_addresses(&self, account: &Account) -> Vec<(DomainId, String)> {
        let own_name = account.user().map(|_| &account.name);
        let locate = |address: &String| match name::split(address) {
            Some((local, host)) => Some((self.domain_by_name(&host)?.id, local)),
            None => Some((account.domain, name::fold(address))),
        };
        account.addresses.iter().chain(own_name).filter_map(locate).collect()
    }

    /// Returns when an address that has had another owner went to its present one.
    pub fn address_reused_at(&self, domain: DomainId, local: &str) -> Option<Timestamp> {
        let history = self.get::<AddressHistory>(mail_key(domain, local)).ok().flatten()?;
        history.owners.last()?.reused
    }
}
