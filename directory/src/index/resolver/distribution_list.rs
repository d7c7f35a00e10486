//! Expands distribution lists. Mail for a group goes to its direct and nested members, and mail for
//! a resource goes to its managers.

use super::{MAX_TARGETS, Resolver};
use crate::{
    AccountId, AccountKindView, AccountOriginView, AccountView, DeliveryTarget, ResourceView,
    SenderIdentity, index::Index,
};

impl<'a> Resolver<'a> {
    pub(super) fn expand_distribution_list(
        &mut self,
        address: &str,
        account: &AccountView<'a>,
        depth: usize,
    ) {
        // Its members are no longer maintained, so they may include people who must not get the mail.
        if account.origin != AccountOriginView::Local && account.state.has_left_source() {
            return self
                .trace(address, format!("group {}, no longer in the directory", account.name));
        }
        if !self.enter_group(account.id) {
            return self.trace(address, format!("group {}, already visited", account.name));
        }
        self.resolution.via.insert(account.id);
        let (before, spooled) = (self.deliveries, self.index.spool_address(account));
        if self.index.is_mailing_list(account.id) {
            // The queue expands a mailing list after it has applied the posting rules.
            self.trace(address, format!("mailing list {}", account.name));
        } else {
            let members = self.index.current_members(account, self.now).into_iter();
            let (count, folder) =
                (members.len(), if spooled.is_some() { " and a public folder" } else { "" });
            self.trace(address, format!("group {} ({count} members{folder})", account.name));
            self.expand_members(members, depth + 1);
        }
        if let Some(spooled) = spooled {
            self.add(DeliveryTarget::Remote(spooled));
        }
        self.groups.insert((self.flags, account.id), self.deliveries > before);
    }

    pub(super) fn expand_managers(
        &mut self,
        address: &str,
        account: &AccountView<'a>,
        resource: &ResourceView<'_>,
        depth: usize,
    ) {
        if !self.enter_group(account.id) {
            return self.trace(address, format!("resource {}, already visited", account.name));
        }
        let count = resource.managers.len();
        self.trace(address, format!("resource {} ({count} managers)", account.name));
        let before = self.deliveries;
        // A user who may write to a resource may book it, whether or not its managers accept the user.
        let sender = self.sender;
        self.sender.take_if(|sender| matches!(sender, SenderIdentity::User(_)));
        self.expand_members(resource.managers.iter().copied(), depth + 1);
        self.sender = sender;
        self.groups.insert((self.flags, account.id), self.deliveries > before);
    }

    /// Marks a group as visited, and returns whether its members still need to be expanded. A
    /// repeat visit counts as a delivery if the first visit produced a target.
    fn enter_group(&mut self, group: AccountId) -> bool {
        let known = self.groups.get(&(self.flags, group)).copied();
        self.deliveries += usize::from(known == Some(true));
        if known.is_none() {
            self.groups.insert((self.flags, group), false);
        }
        known.is_none()
    }

    fn expand_members(&mut self, members: impl Iterator<Item = AccountId>, depth: usize) {
        if self.exceeds_depth(depth) {
            return;
        }
        let index: &'a Index = self.index;
        for account in members.filter_map(|id| index.view(id)) {
            let within_limit = match &account.kind {
                // Individual users are not traced, because groups can be large.
                AccountKindView::User(_) => {
                    !self.accepts_sender(account.id) || self.deliver_to_user(&account)
                }
                AccountKindView::Contact(_)
                | AccountKindView::Group(_)
                | AccountKindView::Resource(_) => {
                    self.deliver_to(account.name, &account, depth);
                    self.resolution.targets.len() < MAX_TARGETS
                }
                AccountKindView::Alias(_) => true,
            };
            if !within_limit {
                return;
            }
        }
    }
}
