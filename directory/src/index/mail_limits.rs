//! Enforces the limits that restrict users to mail within their own domain.

use super::Index;
use crate::{AccountId, DeliveryTarget, DocumentSpace, MailLimitViolations, MailLimits};

impl Index {
    /// Returns the limits set directly on an account.
    pub(crate) fn own_mail_limits(&self, account: AccountId) -> MailLimits {
        self.get(account).unwrap_or_default()
    }

    /// Returns a user's effective limits, including those of direct and nested groups.
    pub(crate) fn mail_limits(&self, user: AccountId) -> MailLimits {
        let own = self.own_mail_limits(user);
        let by_group =
            || self.groups(user).iter().any(|id| self.own_mail_limits(*id).own_domain_only);
        MailLimits { own_domain_only: own.own_domain_only || by_group(), ..own }
    }

    /// See [`crate::Directory::apply_mail_limits`].
    pub(crate) fn apply_mail_limits(
        &self,
        sender: Option<AccountId>,
        targets: &mut Vec<DeliveryTarget>,
    ) -> MailLimitViolations {
        let mut limited = MailLimitViolations::default();
        if self.documents.get(&DocumentSpace::MailLimits).is_none_or(|all| all.is_empty()) {
            return limited;
        }
        let domain = |id| self.view(id).map(|account| account.domain);
        let from = sender.and_then(domain);
        let sender_limited = sender.is_some_and(|id| self.mail_limits(id).own_domain_only);
        targets.retain(|target| {
            let (mailbox, target_domain) = match target {
                DeliveryTarget::Mailbox(id) => (Some(*id), domain(*id)),
                // A remote target in a local domain is a room, or a user whose mailbox is still on
                // another server.
                DeliveryTarget::Remote(address) => {
                    (None, self.effective_address(address).map(|(target_domain, _)| target_domain))
                }
            };
            if from.is_some() && target_domain == from {
                return true;
            }
            let recipient_limited = mailbox.is_some_and(|id| self.mail_limits(id).own_domain_only);
            limited.sender |= sender_limited;
            limited.recipient |= recipient_limited;
            !(sender_limited || recipient_limited)
        });
        limited
    }
}
