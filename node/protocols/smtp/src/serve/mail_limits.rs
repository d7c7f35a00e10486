//! Users who have mail of their own domain only ([`posthouse_directory::MailLimits`]).

use posthouse_directory::{AccountId, Limited, Target, Waiting, name};
use posthouse_mime::Header;

use super::Context;
use crate::{
    codec::{Address, Reply},
    session::{Transaction, User},
};

/// Who mail comes from, as far as these limits go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sender {
    /// A user who has signed on.
    User(AccountId),
    /// Somebody else.
    Stranger,
    /// Somebody else who gives no sender, as reports do. Whether it is one shows when the message is there: [`Context::only_reports`].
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
    /// Leaves those whom the mail may reach, and says whether somebody was left out. Refuses if nobody is left, or if the sender would
    /// not learn who does not get it.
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
        // RFC 5321 §4.5.1: postmaster can always be reached, and so can those who are told of abuse
        if name::is_role(address.local()) {
            return Ok(false);
        }
        // who has this address gets the mail, and the rest would have been copies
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

    /// Of those whom mail for a closed list would reach, only the user who has the same address, or where his mail goes.
    fn keep_namesakes(&self, closed: AccountId, address: &str, targets: &mut Vec<Target>) {
        if !self.is_list(closed) {
            return targets.clear();
        }
        let own = self.directory.resolve_user(address, Waiting::default()).targets;
        targets.retain(|target| match target {
            // with a subaddress, too
            Target::Mailbox(user) if self.directory.is_address_of(*user, address) => true,
            target => own.contains(target),
        });
    }

    /// Reports reach people, and lists that somebody sends as; a closed list has sent nothing that could be reported on.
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

    /// Of what comes from nobody, only reports reach those who have mail of their own domain only: anybody can leave the sender out.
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

/// RFC 6522: delivery reports and the like.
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
