//! Looks at the routes that mail takes through aliases, groups and forwards.

use std::sync::Arc;

use super::Directory;
use crate::{
    Account, AccountId, AccountKindView, AccountStateView, DeliveryTarget, SenderIdentity,
    SenderResolution, UnreadableDocument,
};

impl Directory {
    /// Returns `false` if no account can refuse a sender.
    pub fn has_sender_restrictions(&self) -> bool {
        self.read(|index| index.has_sender_restrictions())
    }

    /// Returns `false` if the sender cannot affect a route, so that [`Self::resolve_for`] is not
    /// needed.
    pub fn routes_by_sender(&self) -> bool {
        self.read(|index| index.has_sender_restrictions() || index.has_mail_limits())
    }

    /// Resolves `address` without the accounts that refuse `sender`, wherever they are on the way,
    /// and without the forwards that the mail limits forbid.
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
        let SenderResolution { mut targets, refused_by, is_forward_limited, .. } =
            self.resolve_for(address, sender)?;
        let mut is_restricted = is_forward_limited || !refused_by.is_empty();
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
}
