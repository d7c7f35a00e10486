//! Mail handling for leavers, who are users that are disabled or have expired.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Account, AccountId, Change, Document, DocumentSpace, DomainId};

/// The action for mail addressed to a leaver.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "mail", rename_all = "snake_case")]
pub enum LeaverMail {
    /// The mail is still delivered to the leaver's mailbox.
    #[default]
    Keep,
    /// The mail is forwarded.
    Forward {
        /// A name in the account's domain, or a full address.
        to: String,
        /// Whether the leaver's mailbox also receives a copy.
        #[serde(default)]
        copy: bool,
    },
    /// The mail is rejected.
    Reject,
}

impl Document for LeaverMail {
    const SPACE: DocumentSpace = DocumentSpace::LeaverPolicy;
    type Key = AccountId;
}

/// What happens to a leaver's new mail, given the policies and the state of the departure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaverAction {
    /// The manager who gets a copy. That replaces all other actions.
    pub manager: Option<AccountId>,
    /// Whether the user's forwarding, if there is one, replaces `mail`.
    pub keeps_forwarding: bool,
    pub mail: LeaverMail,
}

/// A domain's policy for leavers' mail. A per-user setting overrides the action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaverPolicy {
    #[serde(flatten)]
    pub mail: LeaverMail,
    /// Whether the mail of the domain's leavers may be forwarded to external addresses.
    #[serde(default)]
    pub outside: bool,
}

impl Document for LeaverPolicy {
    const SPACE: DocumentSpace = DocumentSpace::LeaverPolicy;
    type Key = DomainId;
}

/// The transfer of a mailbox from a user who is being removed. The account stays, disabled, until
/// the transfer is complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxTransfer {
    /// The transfer target.
    pub to: AccountId,
    /// The folder in the target's mailbox that receives all transferred folders.
    pub folder: String,
    /// The number of messages when the transfer started.
    #[serde(default)]
    pub messages: u64,
    /// The reason why the transfer is stalled, or empty if it is progressing.
    #[serde(default)]
    pub problem: String,
}

impl Document for MailboxTransfer {
    const SPACE: DocumentSpace = DocumentSpace::MailboxTransfer;
    type Key = AccountId;
}

impl MailboxTransfer {
    /// Returns the change that records this transfer for `account`.
    pub fn set(&self, account: AccountId) -> Change {
        Change::put(account, self)
    }
}

impl LeaverMail {
    /// Returns the change that sets the action for one user. `None` reverts to the domain's policy.
    pub fn set(account: AccountId, mail: Option<&Self>) -> Change {
        Change::put_or_remove(account, mail)
    }
}

impl LeaverPolicy {
    /// Returns the change that sets a domain's policy. `None` reverts to keeping the mail.
    pub fn set(domain: DomainId, policy: Option<&Self>) -> Change {
        Change::put_or_remove(domain, policy)
    }
}

impl Account {
    /// Returns whether the account is a leaver: a user who is disabled, or has expired by `now`.
    pub fn has_left(&self, now: Timestamp) -> bool {
        let in_use = self.state.is_in_use();
        self.user().is_some_and(|user| has_left(in_use, user.expires, now))
    }
}

/// Returns whether a user with this state and expiry time is a leaver at `now`.
pub(crate) fn has_left(in_use: bool, expires: Option<Timestamp>, now: Timestamp) -> bool {
    !in_use || expires.is_some_and(|expires| expires <= now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_json_format_is_stable() {
        let forward = |copy| LeaverMail::Forward { to: "ben".into(), copy };
        for (text, mail, outside) in [
            ("{}", None, false),
            (r#"{"mail":"keep"}"#, Some(LeaverMail::Keep), false),
            (r#"{"mail":"reject","outside":true}"#, Some(LeaverMail::Reject), true),
            (r#"{"mail":"forward","to":"ben"}"#, Some(forward(false)), false),
            (r#"{"mail":"forward","to":"ben","copy":true,"later":1}"#, Some(forward(true)), false),
            (r#"{"mail":"something new"}"#, None, false),
        ] {
            let policy: Option<LeaverPolicy> = serde_json::from_str(text).ok();
            let own: Option<LeaverMail> = serde_json::from_str(text).ok();
            assert_eq!(own, mail, "{text}");
            assert_eq!(policy, mail.map(|mail| LeaverPolicy { mail, outside }), "{text}");
        }
    }
}
