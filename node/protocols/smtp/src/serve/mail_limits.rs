//! Delivery restrictions for restricted lists and for users who are limited to their own domain
//! ([`posthouse_directory::MailLimits`]).

use posthouse_directory::{AccountId, Limited, Target, Waiting, name};
use posthouse_mime::Header;

use super::Context;
use crate::{
    codec::{Address, Reply},
    session::{Transaction, User},
};

/// The class of a sender for delivery restrictions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sender {
    /// An authenticated user.
    User(AccountId),
    /// An unauthenticated client.
    Stranger,
    /// An unauthenticated client with the null sender, as used by DSNs.
    /// [`SmtpContext::restrict_unless_report`] checks whether the message is a report once it has
    /// arrived.
    Nobody,
}

impl Sender {
    pub(super) fn of(user: Option<&User>, from_nobody: bool) -> Self {
        match user {
            Some(user) => Self::User(user.account),
            None if from_nobody => Self::Nobody,
            None => Self::Stranger,
        }
    }
}

impl Context {
    /// Removes the targets that the sender may not reach and returns whether any were removed.
    /// Rejects the recipient if no target remains, or if the sender would not learn who is left
    /// out.
    pub(super) fn within_limits(
        &self,
        sender: Sender,
        address: &Address,
        targets: &mut Vec<Target>,
    ) -> Result<bool, Reply> {
        let user = match sender {
            Sender::User(account) => Some(account),
            Sender::Stranger => None,
            Sender::Nobody => return self.take_reports(address, targets),
        };
        // Postmaster must always be reachable (RFC 5321 §4.5.1), and the same applies to the abuse
        // address.
        if name::is_role(address.local()) {
            return Ok(false);
        }
        // If the owner of the address receives the mail, the removed targets would only have
        // received copies.
        let text = address.to_string();
        let gets_it = |target: &Target| match target {
            Target::Mailbox(account) => self.directory.is_address_of(*account, &text),
            Target::Remote(_) => false,
        };
        let closed = self.directory.closed_to(&text, user);
        if let Some(closed) = closed {
            self.keep_namesakes(closed, &text, targets);
            if targets.is_empty() {
                return Err(user.map_or(Reply::NotFromOutside, |_| Reply::MayNotWrite));
            }
        }
        let limited: Limited = self.directory.limit_mail(user, targets);
        match limited {
            Limited { sender: true, .. } if !targets.iter().any(gets_it) => {
                Err(Reply::OwnDomainOnly)
            }
            Limited { recipient: true, .. } if targets.is_empty() => Err(Reply::NotFromOutside),
            limited => Ok(closed.is_some() || limited.any()),
        }
    }

    fn is_list(&self, account: AccountId) -> bool {
        self.directory.account(account).is_some_and(|account| account.user().is_none())
    }

    /// Reduces the targets of a restricted list to the user who has the same address, or to that
    /// user's forwarding targets.
    fn keep_namesakes(&self, closed: AccountId, address: &str, targets: &mut Vec<Target>) {
        if !self.is_list(closed) {
            return targets.clear();
        }
        let own = self.directory.resolve_user(address, Waiting::default()).targets;
        targets.retain(|target| match target {
            // This comparison also matches subaddresses.
            Target::Mailbox(user) if self.directory.is_address_of(*user, address) => true,
            target => own.contains(target),
        });
    }

    /// Applies the restrictions for the null sender. Reports may reach users, and lists that
    /// members can send as. Any other restricted list has sent nothing that could cause a report.
    fn take_reports(&self, address: &Address, targets: &mut Vec<Target>) -> Result<bool, Reply> {
        let text = address.to_string();
        let closed =
            self.directory.closed_to(&text, None).filter(|_| !name::is_role(address.local()));
        let is_shut =
            |list: &AccountId| self.is_list(*list) && !self.directory.send_as(*list).members;
        let Some(closed) = closed.filter(is_shut) else { return Ok(false) };
        self.keep_namesakes(closed, &text, targets);
        if targets.is_empty() { Err(Reply::NotFromOutside) } else { Ok(true) }
    }

    /// Applies the restrictions for unauthenticated senders to a null-sender message that is not a
    /// report, because any client can use the null sender.
    pub(super) fn only_reports(
        &self,
        user: Option<&User>,
        transaction: &mut Transaction,
    ) -> Result<(), Reply> {
        if user.is_some() || transaction.sender().is_some() || is_report(&transaction.message) {
            return Ok(());
        }
        for recipient in &mut transaction.recipients {
            let (address, targets) = (&recipient.address, &mut recipient.targets);
            if self.within_limits(Sender::Stranger, address, targets)? {
                recipient.notify &= !super::accept::SUCCESS;
            }
        }
        Ok(())
    }
}

/// Returns whether the message is a multipart/report (RFC 6522), such as a DSN.
fn is_report(message: &[u8]) -> bool {
    let header = Header::of(message);
    let kinds: Vec<String> = header.all("Content-Type").map(|field| header.text(&field)).collect();
    matches!(kinds.as_slice(), [kind] if kind.to_ascii_lowercase().starts_with("multipart/report"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_known_by_their_type() {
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
