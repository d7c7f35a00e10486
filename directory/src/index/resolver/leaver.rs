//! Routes mail for leavers (disabled or expired users), which is kept, forwarded or rejected, and
//! for users whose mail an administrator or their source forwards.
//!
//! A forward is expanded like an alias, so it can lead to another leaver. If a forward loops or
//! yields no target, the forwarding user's mailbox keeps the mail. Mail is therefore never lost and
//! never loops.

use posthouse_cluster::Timestamp;
use uuid::Uuid;

use super::{LocalAddress, PathFlags, Resolver};
use crate::{
    AccountId, AccountView, DeliveryTarget, DomainId, Forward, ForwardTo, Forwarding, LeaverAction,
    LeaverMail, LeaverPolicy, LeaverStep, QueuedRecipientFlags, Resolution, UnreadableDocument,
    claim::{DomainLookup, ParsedAddress, parse_address},
    index::Index,
    name,
};

/// The maximum number of consecutive forwards.
const MAX_FORWARDS: usize = 8;

/// The destinations of a forward of any origin.
struct Route {
    to: Vec<ForwardTo>,
    /// Whether the user's own mailbox also receives a copy.
    copy: bool,
}

impl Index {
    /// Returns the leaver policy of a domain.
    pub(crate) fn leaver_policy(
        &self,
        domain: DomainId,
    ) -> Result<LeaverPolicy, UnreadableDocument> {
        Ok(self.get(domain)?.unwrap_or_default())
    }

    /// Returns whether mail already accepted for a mailbox stays there even though new mail for its
    /// owner would be redirected.
    pub(crate) fn is_delivery_final(&self, account: AccountId, now: Timestamp) -> bool {
        self.forward_of(account).is_some()
            || self.view(account).is_some_and(|account| account.has_left(now))
    }

    /// Returns the forwarding that an administrator or the source has set for a user. While the
    /// former is unreadable, the mail stays in the mailbox.
    fn forward_of(&self, user: AccountId) -> Option<Route> {
        match self.get::<Forwarding>(user).ok()? {
            Some(Forwarding { to, copy }) => {
                Some(Route { to: to.into_iter().map(ForwardTo::Address).collect(), copy })
            }
            None => {
                let Forward { to, copy } = self.source_attributes(user)?.forward.clone()?;
                Some(Route { to: vec![to], copy })
            }
        }
    }

    /// Returns the user's override of the domain's leaver policy.
    pub(crate) fn leaver_mail(
        &self,
        account: AccountId,
    ) -> Result<Option<LeaverMail>, UnreadableDocument> {
        self.get(account)
    }

    /// See [`crate::Directory::leaver_action`].
    pub(crate) fn leaver_action(
        &self,
        account: &AccountView<'_>,
        now: Timestamp,
    ) -> Result<LeaverAction, UnreadableDocument> {
        let (policy, own) = (self.leaver_policy(account.domain)?, self.leaver_mail(account.id)?);
        let is_paused = self.is_leaver_paused(account);
        let in_force = |step| !is_paused && self.is_step_in_force(account.id, step);
        let own = own.filter(|own| !is_paused || *own == LeaverMail::Keep);
        let rejection = || in_force(LeaverStep::Reject).then_some(LeaverMail::Reject);
        if let Some(mail) = own.or_else(rejection) {
            return Ok(LeaverAction { manager: None, keeps_forwarding: false, mail });
        }
        let is_spared = is_paused || self.is_exempt_leaver(account.id);
        let mail = if is_spared { LeaverMail::Keep } else { policy.mail };
        let manager =
            in_force(LeaverStep::ManagerForward).then(|| self.leaver_manager(account.id, now));
        let keeps_forwarding = mail == LeaverMail::Keep;
        Ok(LeaverAction { manager: manager.flatten(), keeps_forwarding, mail })
    }

    /// Resolves mail that was accepted for the mailbox of the user with this address. Aliases were
    /// expanded on acceptance, and the leaver policy was applied too if `policy_applied` is set.
    /// There are no targets if the user has been removed.
    pub(crate) fn resolve_user(
        &self,
        address: &str,
        QueuedRecipientFlags { policy_applied, by_id }: QueuedRecipientFlags,
        now: Timestamp,
    ) -> Resolution {
        let mut resolver = Resolver::new(self, now);
        let found = name::split(address).and_then(|(local, host)| {
            let domain = self.domain_by_name(&host)?;
            match by_id {
                true => {
                    let id = self.successor_of(AccountId(Uuid::try_parse(&local).ok()?));
                    self.view(id).filter(|account| account.user().is_some())
                }
                false => self.user_by_address(domain, &local),
            }
        });
        resolver.resolution.local_domain = true;
        match found {
            Some(account) if policy_applied => {
                _ = resolver.add(DeliveryTarget::Mailbox(account.id))
            }
            Some(account) => _ = resolver.deliver_to_user(&account),
            None => {}
        }
        resolver.resolution
    }
}

impl<'a> Resolver<'a> {
    /// Returns whether the address belongs to a leaver whose mail must stay in the local domains.
    pub(super) fn is_confined_leaver(&self, (domain, local): &LocalAddress) -> bool {
        let index = self.index;
        let user = index.user_by_address(*domain, local).filter(|_| !self.ignore_forwarding);
        user.is_some_and(|user| {
            user.has_left(self.now)
                && !index.leaver_policy(user.domain).is_ok_and(|policy| policy.outside)
        })
    }

    /// An alias with a leaver's address is a forward, so it reaches only local recipients. If there
    /// are none, the mail is routed as if the alias did not exist.
    pub(super) fn expand_aliases_of_leaver(
        &mut self,
        address: &str,
        name: LocalAddress,
        aliases: Vec<AccountView<'a>>,
    ) {
        let (before, previous_flags) = (self.deliveries, self.flags);
        self.flags.local_only = true;
        self.expand_aliases(address, name.clone(), aliases);
        self.flags = previous_flags;
        if self.deliveries == before {
            self.deliver(&name);
        }
    }

    /// Routes mail for a user. Returns false once the target limit is exceeded.
    pub(super) fn deliver_to_user(&mut self, account: &AccountView<'_>) -> bool {
        let index = self.index;
        if index.is_without_mailbox(account.id) {
            self.trace(account.name, "administrator account without a mailbox".into());
            return true;
        }
        let forward = index.forward_of(account.id);
        if !account.has_left(self.now) {
            return match forward {
                Some(mut forward) if !self.ignore_forwarding => {
                    // Otherwise the mail would reach only mailboxes that nobody reads.
                    forward.copy |= forward.to.iter().all(|to| self.is_gone(to));
                    self.follow_forward(account, "forwarded", &forward, true)
                }
                _ => self.add(DeliveryTarget::Mailbox(account.id)),
            };
        }
        let (Ok(policy), Ok(action)) =
            (index.leaver_policy(account.domain), index.leaver_action(account, self.now))
        else {
            // If the policy is unreadable, the mail goes to the mailbox. Unlike a forward or a
            // rejection, that can be corrected afterwards.
            self.trace(
                account.name,
                "the leaver policy is unreadable; mail is delivered to the mailbox".into(),
            );
            return self.add(DeliveryTarget::Mailbox(account.id));
        };
        // Only a message that reaches the mailbox is answered.
        let replies = !index.is_leaver_paused(account)
            && index.is_step_in_force(account.id, LeaverStep::Reply);
        let route = |id| Route { to: vec![ForwardTo::Account(id)], copy: true };
        let to_manager = action.manager.filter(|_| !self.ignore_forwarding).map(route);
        if let Some(mut forward) = to_manager.or(forward.filter(|_| action.keeps_forwarding)) {
            forward.copy |= replies;
            return self.follow_forward(account, "has left", &forward, policy.outside);
        }
        match action.mail {
            LeaverMail::Keep => self.add(DeliveryTarget::Mailbox(account.id)),
            LeaverMail::Reject => {
                self.trace(account.name, "has left; mail is rejected".into());
                self.resolution.left = true;
                true
            }
            LeaverMail::Forward { to, copy } => {
                let forward = Route { to: vec![ForwardTo::Address(to)], copy: copy || replies };
                self.follow_forward(account, "has left", &forward, policy.outside)
            }
        }
    }

    /// Returns whether a forward names a user who has left or an account that was deleted.
    fn is_gone(&self, to: &ForwardTo) -> bool {
        let index = self.index;
        match to {
            ForwardTo::Account(id) => index.view(*id).is_none_or(|it| it.has_left(self.now)),
            ForwardTo::Address(address) => {
                let name = index.effective_address(address);
                let user = name.and_then(|(domain, local)| index.user_by_address(domain, &local));
                user.is_some_and(|it| it.has_left(self.now))
                    || index.deleted_recipient(address).is_some()
            }
        }
    }

    fn follow_forward(
        &mut self,
        account: &AccountView<'_>,
        reason: &str,
        Route { to, copy }: &Route,
        allow_external: bool,
    ) -> bool {
        if let Some(delivered) = self.followed_forwards.get(&(self.flags, account.id)) {
            self.deliveries += usize::from(*delivered);
            return true;
        }
        // Stop if this account's forward is already being followed, because the forwards then form
        // a loop.
        if !self.active_forwards.insert(account.id) {
            return true;
        }
        self.resolution.diverted.insert(account.id);
        let before = self.deliveries;
        let flags = PathFlags {
            forwarded: true,
            local_only: self.flags.local_only || !allow_external,
            limited: self.limited_sender.is_some(),
        };
        let previous_flags = std::mem::replace(&mut self.flags, flags);
        self.forward_depth += 1;
        for to in to {
            self.forward_to(account, reason, to);
        }
        self.forward_depth -= 1;
        self.flags = previous_flags;
        self.active_forwards.remove(&account.id);
        let undelivered = self.deliveries == before;
        if undelivered {
            self.trace(
                account.name,
                "the forwarding address has no recipient; mail is delivered to the mailbox".into(),
            );
        }
        let within_limit = !(*copy || undelivered) || self.add(DeliveryTarget::Mailbox(account.id));
        self.followed_forwards.insert((self.flags, account.id), self.deliveries > before);
        within_limit
    }

    fn forward_to(&mut self, account: &AccountView<'_>, reason: &str, to: &ForwardTo) {
        let index = self.index;
        let other = match to {
            ForwardTo::Account(id) => index.view(*id),
            ForwardTo::Address(_) => None,
        };
        let name = match (to, &other) {
            (ForwardTo::Address(address), _) => self.format_target(address, account.domain),
            (_, Some(other)) => other.name.to_owned(),
            (_, None) => "unknown account".to_owned(),
        };
        self.trace(account.name, format!("{reason} → {name}"));
        match (to, other) {
            _ if self.forward_depth > MAX_FORWARDS => {}
            (_, Some(other)) => self.deliver_to(other.name, &other, self.path.len()),
            (ForwardTo::Address(to), _) => match parse_address(to, account.domain, index) {
                Some(ParsedAddress::Local(domain, local)) => self.forward_to_local(domain, local),
                Some(ParsedAddress::External(address)) => self.add_remote(address),
                None => {}
            },
            (ForwardTo::Account(_), None) => {}
        }
    }

    /// A catch-all must not receive all of a user's mail in the place of a deleted account.
    fn forward_to_local(&mut self, domain: DomainId, local: String) {
        let address = self.format_address(domain, &local);
        match self.index.deleted_recipient(&address) {
            Some(_) => self.trace(&address, "deleted account".into()),
            None => self.visit(domain, local),
        }
    }
}
