//! Delivery restrictions for restricted lists and for users who are limited to their own domain
//! ([`posthouse_directory::MailLimits`]).

use std::collections::HashSet;

use posthouse_directory::{
    AccountId, DeliveryTarget, MailLimitViolations, QueuedRecipientFlags, SenderIdentity, name,
};
use posthouse_mime::Header;
use posthouse_smtp_proto::{Address, Reply};
use posthouse_store::NOTIFY_SUCCESS;

use super::Mta;
use crate::transaction::{AuthenticatedUser, Recipient, Transaction};

/// The class of a sender for delivery restrictions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SenderKind<'a> {
    /// An authenticated user.
    User(AccountId),
    /// An unauthenticated client with this envelope sender. A group that names the address accepts
    /// the recipient, and [`Mta::verify_named_sender`] checks the claim once the message has arrived.
    External(&'a Address),
    /// An unauthenticated client whose address cannot be verified.
    Unauthenticated,
    /// An unauthenticated client with the null sender, as used by DSNs.
    /// [`Mta::restrict_unless_report`] checks whether the message is a report once it has
    /// arrived.
    Null,
}

impl<'a> SenderKind<'a> {
    /// `envelope` is `None` for the null sender.
    pub fn new(user: Option<&AuthenticatedUser>, envelope: Option<&'a Address>) -> Self {
        match user {
            Some(user) => Self::User(user.account),
            None => envelope.map_or(Self::Null, Self::External),
        }
    }
}

impl Mta {
    /// Applies the restrictions to a recipient, and notes which targets they exclude.
    pub(super) fn restrict_recipient(
        &self,
        sender: SenderKind<'_>,
        recipient: &mut Recipient,
    ) -> Result<(), Reply> {
        let all = recipient.targets.clone();
        if self.apply_restrictions(sender, &recipient.address, &mut recipient.targets)? {
            // To issue a success DSN, the queue would resolve the address again, this time without
            // the restrictions.
            recipient.notify &= !NOTIFY_SUCCESS;
            let allowed: HashSet<_> = recipient.targets.iter().collect();
            recipient.excluded.extend(all.into_iter().filter(|target| !allowed.contains(target)));
        }
        Ok(())
    }

    /// Removes the targets that the sender may not reach and returns whether any were removed.
    /// Rejects the recipient if no target remains. Also rejects it if the sender is limited to its
    /// own domain and the removed targets were more than copies, because they would otherwise be
    /// left out silently.
    pub(super) fn apply_restrictions(
        &self,
        sender: SenderKind<'_>,
        address: &Address,
        targets: &mut Vec<DeliveryTarget>,
    ) -> Result<bool, Reply> {
        let (user, claimed) = match sender {
            SenderKind::User(account) => (Some(account), None),
            SenderKind::External(envelope) => (None, Some(envelope.to_string())),
            SenderKind::Unauthenticated => (None, None),
            SenderKind::Null => return self.restrict_null_sender(address, targets),
        };
        let identity = claimed.as_deref().map_or(user.into(), SenderIdentity::External);
        // Postmaster must always be reachable (RFC 5321 §4.5.1), and the same applies to the abuse
        // address.
        if name::is_role(address.local()) {
            return Ok(false);
        }
        // If the user who owns the address remains a target, the removed targets would only have
        // received copies, so the recipient need not be rejected.
        let text = address.to_string();
        let owns_address = |target: &DeliveryTarget| match target {
            DeliveryTarget::Mailbox(account) => self.directory.is_address_of(*account, &text),
            DeliveryTarget::Remote(_) => false,
        };
        let closed = self
            .directory
            .restricted_recipient(&text, identity)
            .map_err(|_| Reply::ConfigurationError)?;
        if let Some(closed) = closed {
            self.retain_address_owner(closed, &text, targets);
        }
        let groups = self.closed_groups_behind_alias(address, identity)?;
        self.remove_groups(&groups, &text, targets);
        let is_restricted = closed.is_some() || !groups.is_empty();
        if is_restricted && targets.is_empty() {
            return Err(user.map_or(Reply::ExternalSenderDenied, |_| Reply::RecipientRestricted));
        }
        let limited: MailLimitViolations = self
            .directory
            .apply_mail_limits(user, targets)
            .map_err(|_| Reply::ConfigurationError)?;
        match limited {
            MailLimitViolations { sender: true, .. } if !targets.iter().any(owns_address) => {
                Err(Reply::OwnDomainOnly)
            }
            MailLimitViolations { recipient: true, .. } if targets.is_empty() => {
                Err(Reply::ExternalSenderDenied)
            }
            limited => Ok(is_restricted || limited.any()),
        }
    }

    /// Returns the groups that an alias leads to and that refuse the sender. Role addresses are exempt.
    pub(super) fn closed_groups_behind_alias<'a>(
        &self,
        address: &Address,
        sender: impl Into<SenderIdentity<'a>>,
    ) -> Result<Vec<AccountId>, Reply> {
        if name::is_role(address.local()) {
            return Ok(Vec::new());
        }
        let closed = self.directory.closed_groups_behind_alias(&address.to_string(), sender);
        closed.map_err(|_| Reply::ConfigurationError)
    }

    /// Removes the targets that an alias reaches only through these groups.
    fn remove_groups(&self, groups: &[AccountId], alias: &str, targets: &mut Vec<DeliveryTarget>) {
        if !groups.is_empty() {
            let allowed = self.directory.targets_without_groups(alias, groups);
            targets.retain(|target| allowed.contains(target));
        }
    }

    fn is_list(&self, account: AccountId) -> bool {
        self.directory.account(account).is_some_and(|account| account.user().is_none())
    }

    /// Removes the targets of the restricted recipient `closed`. If it is a list that shares its
    /// address with a user, that user or the user's forwarding targets remain.
    fn retain_address_owner(
        &self,
        closed: AccountId,
        address: &str,
        targets: &mut Vec<DeliveryTarget>,
    ) {
        if !self.is_list(closed) {
            return targets.clear();
        }
        let own = self.directory.resolve_user(address, QueuedRecipientFlags::default()).targets;
        targets.retain(|target| match target {
            // This comparison also matches subaddresses.
            DeliveryTarget::Mailbox(user) if self.directory.is_address_of(*user, address) => true,
            target => own.contains(target),
        });
    }

    /// Applies the restrictions for the null sender. DSNs and other reports may reach users, and
    /// lists whose members can send as the list. They may not reach any other restricted list,
    /// because its address is never the sender of a message.
    fn restrict_null_sender(
        &self,
        address: &Address,
        targets: &mut Vec<DeliveryTarget>,
    ) -> Result<bool, Reply> {
        if name::is_role(address.local()) {
            return Ok(false);
        }
        let text = address.to_string();
        let closed = self
            .directory
            .restricted_recipient(&text, None)
            .map_err(|_| Reply::ConfigurationError)?;
        let never_sends =
            |list: &AccountId| self.is_list(*list) && !self.directory.send_as(*list).members;
        let mut groups = self.closed_groups_behind_alias(address, None)?;
        groups.retain(never_sends);
        match closed.filter(never_sends) {
            Some(closed) => self.retain_address_owner(closed, &text, targets),
            None if groups.is_empty() => return Ok(false),
            None => self.remove_groups(&groups, &text, targets),
        }
        if targets.is_empty() { Err(Reply::ExternalSenderDenied) } else { Ok(true) }
    }

    /// Applies the restrictions for unauthenticated senders to a null-sender message that is not a
    /// report, because any client can use the null sender.
    pub(super) fn restrict_unless_report(
        &self,
        user: Option<&AuthenticatedUser>,
        transaction: &mut Transaction,
    ) -> Result<(), Reply> {
        if user.is_some() || transaction.sender().is_some() || is_report(&transaction.message) {
            return Ok(());
        }
        for recipient in &mut transaction.recipients {
            self.restrict_recipient(SenderKind::Unauthenticated, recipient)?;
        }
        Ok(())
    }
}

/// Returns whether the message is a multipart/report (RFC 6522), such as a DSN.
fn is_report(message: &[u8]) -> bool {
    let header = Header::parse(message);
    let kinds: Vec<String> = header.all("Content-Type").map(|field| header.text(&field)).collect();
    matches!(kinds.as_slice(), [kind] if kind.to_ascii_lowercase().starts_with("multipart/report"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_recognised_by_content_type() {
        for (header, report) in [
            (
                "Content-Type: multipart/report; report-type=delivery-status;\r\n boundary=x\r\n",
                true,
            ),
            ("content-type: Multipart/Report; boundary=x\r\n", true),
            ("Content-Type: text/plain\r\n", false),
            ("Subject: multipart/report\r\n", false),
            ("Content-Type: text/html\r\nContent-Type: multipart/report\r\n", false),
            ("", false),
        ] {
            assert_eq!(is_report(format!("{header}\r\ntext\r\n").as_bytes()), report, "{header}");
        }
    }
}
