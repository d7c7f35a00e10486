//! Enforces the limits that restrict users to mail within their own domain.

use super::Index;
use crate::{AccountId, Limited, MailLimits, Space, Target};

impl Index {
    /// Returns the limits set directly on an account.
    pub(crate) fn own_mail_limits(&self, account: AccountId) -> MailLimits {
        let text = self.document(Space::MailLimits, account.0.as_bytes());
        text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// Returns a user's effective limits, including those of direct and nested groups.
    pub(crate) fn mail_limits(&self, user: AccountId) -> MailLimits {
        let own = self.own_mail_limits(user);
        let by_group =
            || self.groups(user).iter().any(|id| self.own_mail_limits(*id).own_domain_only);
        MailLimits { own_domain_only: own.own_domain_only || by_group(), ..own }
    }

    /// See [`crate::Directory::apply_mail_limits`].
    pub(crate) fn limit_mail(
        &self,
        sender: Option<AccountId>,
        targets: &mut Vec<Target>,
    ) -> Limited {
        let mut limited = Limited::default();
        if self.documents.get(&Space::MailLimits).is_none_or(|all| all.is_empty()) {
            return limited;
        }
        let domain = |id| self.view(id).map(|account| account.domain);
        let from = sender.and_then(domain);
        let stays = sender.is_some_and(|id| self.mail_limits(id).own_domain_only);
        targets.retain(|target| {
            let (mailbox, home) = match target {
                Target::Mailbox(id) => (Some(*id), domain(*id)),
                // A remote target in a local domain is a room, or a user whose mailbox is still on
                // another server.
                Target::Remote(address) => (None, self.meant_by(address).map(|(home, _)| home)),
            };
            if from.is_some() && home == from {
                return true;
            }
            let refuses = mailbox.is_some_and(|id| self.mail_limits(id).own_domain_only);
            limited.sender |= stays;
            limited.recipient |= refuses;
            !(stays || refuses)
        });
        limited
    }
}
