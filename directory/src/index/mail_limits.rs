//! Enforces the limits that restrict users to mail within their own domain.

use super::Index;
use crate::{
    AccountId, DeliveryTarget, DocumentSpace, MailLimitViolations, MailLimits, RuleOutcome,
    UnreadableDocument,
};

impl Index {
    /// Returns `false` if no account can have mail limits.
    pub(crate) fn has_mail_limits(&self) -> bool {
        let own_limits = self.documents.get(&DocumentSpace::MailLimits);
        own_limits.is_some_and(|all| !all.is_empty()) || self.rules.set_user_values
    }

    /// Returns the limits set directly on an account.
    pub(crate) fn own_mail_limits(
        &self,
        account: AccountId,
    ) -> Result<MailLimits, UnreadableDocument> {
        Ok(self.get(account)?.unwrap_or_default())
    }

    /// Returns a user's effective limits, including those of the rules and of direct and nested
    /// groups.
    pub(crate) fn mail_limits(&self, user: AccountId) -> Result<MailLimits, UnreadableDocument> {
        self.mail_limits_under(user, &self.rule_outcome(user)?)
    }

    /// See [`crate::Directory::mail_limits_under`].
    pub(crate) fn mail_limits_under(
        &self,
        user: AccountId,
        outcome: &RuleOutcome,
    ) -> Result<MailLimits, UnreadableDocument> {
        let mut limits = self.own_mail_limits(user)?;
        limits.own_domain_only |= outcome.own_domain_only();
        limits.message_bytes = limits.message_bytes.or(outcome.message_bytes());
        for group in self.groups(user) {
            limits.own_domain_only =
                limits.own_domain_only || self.own_mail_limits(group)?.own_domain_only;
        }
        Ok(limits)
    }

    /// See [`crate::Directory::apply_mail_limits`].
    pub(crate) fn apply_mail_limits(
        &self,
        sender: Option<AccountId>,
        targets: &mut Vec<DeliveryTarget>,
    ) -> Result<MailLimitViolations, UnreadableDocument> {
        // Mail is deferred while the size limit of the sender's domain is unreadable.
        if let Some(sender) = sender.and_then(|id| self.view(id)) {
            self.get::<crate::DomainLimits>(sender.domain)?;
        }
        let mut limited = MailLimitViolations::default();
        if !self.has_mail_limits() {
            return Ok(limited);
        }
        let domain = |id| self.view(id).map(|account| account.domain);
        let from = sender.and_then(domain);
        let is_limited = |account: Option<AccountId>| {
            account
                .map_or(Ok(false), |id| self.mail_limits(id).map(|limits| limits.own_domain_only))
        };
        let sender_limited = is_limited(sender)?;
        let mut allowed = Vec::with_capacity(targets.len());
        for target in targets.iter() {
            let (mailbox, target_domain) = match target {
                DeliveryTarget::Mailbox(id) => (Some(*id), domain(*id)),
                // A remote target in a local domain is a room, or a user whose mailbox is still on
                // another server.
                DeliveryTarget::Remote(address) => {
                    (None, self.effective_address(address).map(|(target_domain, _)| target_domain))
                }
            };
            if from.is_some() && target_domain == from {
                allowed.push(target.clone());
                continue;
            }
            let recipient_limited = is_limited(mailbox)?;
            limited.sender |= sender_limited;
            limited.recipient |= recipient_limited;
            if !(sender_limited || recipient_limited) {
                allowed.push(target.clone());
            }
        }
        *targets = allowed;
        Ok(limited)
    }
}
