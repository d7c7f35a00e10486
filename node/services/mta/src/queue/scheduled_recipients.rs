//! Checks at its send time whether a scheduled message still reaches the recipients that it had when
//! it was submitted. Members leave groups, aliases change and restrictions are added.

use std::collections::{BTreeSet, HashSet};

use posthouse_directory::{
    AccountId, DeliveryTarget, Directory, SenderIdentity, UnreadableDocument, name,
};
use posthouse_filter::rules::{Decision, mail_rules};
use posthouse_store::{HeldSubmission, RecipientKind, RelayRecipient};

use super::unsent_notice::envelope_recipients;
use crate::mail_flow::{rule_recipient, targets_of};

/// What has become of the recipients of a scheduled message.
pub(super) enum RecipientCheck {
    /// The spool recipients with these addresses must not get the message.
    Withdrawn(Vec<String>),
    /// An address that the sender has used leads to none of its former recipients.
    Unreachable,
}

/// The spool addresses, in lower case, and the account ids to which some mail would now go.
#[derive(Default)]
struct Reached(HashSet<String>);

impl Reached {
    fn add(&mut self, directory: &Directory, target: &DeliveryTarget) {
        let all = match target {
            DeliveryTarget::Remote(address) => vec![address.clone()],
            DeliveryTarget::Mailbox(user) => {
                let own = directory.addresses_of(*user).into_iter();
                own.chain(directory.old_server_address(*user))
                    .chain([user.0.simple().to_string()])
                    .collect()
            }
        };
        self.0.extend(all.iter().map(|address| address.to_lowercase()));
    }

    /// A user without an address is spooled with the id as the local part.
    fn contains(&self, address: &str) -> bool {
        self.0.contains(&address.to_lowercase())
            || address.split_once('@').is_some_and(|(id, _)| self.0.contains(id))
    }
}

pub(super) fn check(
    directory: &Directory,
    held: &HeldSubmission,
) -> Result<RecipientCheck, UnreadableDocument> {
    let author = AccountId(held.submission.owner.0);
    let spooled = held.recipients.iter().filter_map(|to| Some((given_address(to)?, &to.address)));
    let spooled: Vec<_> = spooled.collect();
    // A spool recipient records only the first of the addresses that have led to it.
    let envelope = envelope_recipients(&held.submission);
    let mut given = BTreeSet::from_iter(envelope.iter().map(String::as_str));
    given.extend(spooled.iter().map(|(given, _)| *given));
    let (mut all, mut in_vain) = (redirect_targets(directory)?, BTreeSet::new());
    for address in given {
        let reached = reached_by(directory, author, address)?;
        if !spooled.iter().any(|(_, to)| reached.contains(to)) {
            in_vain.insert(address);
        }
        all.0.extend(reached.0);
    }
    let lost = spooled.iter().filter(|(given, to)| !all.contains(to) && !is_role(given));
    let mut withdrawn = Vec::new();
    for (given, to) in lost {
        // Without the envelope, it is unknown whether another address leads to the recipient.
        if in_vain.contains(given) || envelope.is_empty() {
            return Ok(RecipientCheck::Unreachable);
        }
        withdrawn.push((*to).clone());
    }
    Ok(RecipientCheck::Withdrawn(withdrawn))
}

/// Returns the address that the sender has used, or `None` for a directive or a sent copy.
fn given_address(to: &RelayRecipient) -> Option<&str> {
    match to.kind() {
        RecipientKind::Mailbox(mailbox) => Some(mailbox.delivered_to.unwrap_or(&to.address)),
        RecipientKind::Address => Some(to.original_address().unwrap_or(&to.address)),
        _ => None,
    }
}

/// A role address is always reachable (RFC 5321 §4.5.1).
fn is_role(address: &str) -> bool {
    address.rsplit_once('@').is_some_and(|(local, _)| name::is_role(local))
}

/// Returns where the author's mail for `given` would now go.
fn reached_by(
    directory: &Directory,
    author: AccountId,
    given: &str,
) -> Result<Reached, UnreadableDocument> {
    let permitted = directory.restricted_targets(given, SenderIdentity::User(author))?;
    let targets = permitted.unwrap_or_else(|| targets_of(directory, given));
    // The queue resolves some addresses itself, such as those of rooms.
    let mut reached =
        Reached((!targets.is_empty()).then(|| given.to_lowercase()).into_iter().collect());
    targets.iter().for_each(|to| reached.add(directory, to));
    Ok(reached)
}

/// Returns the targets that mail flow rules put in the place of recipients.
fn redirect_targets(directory: &Directory) -> Result<Reached, UnreadableDocument> {
    let mut reached = Reached::default();
    for rule in mail_rules(directory)?.iter().filter(|rule| rule.decision == Decision::Redirect) {
        let targets = targets_of(directory, &rule_recipient(directory, &rule.address));
        targets.iter().for_each(|to| reached.add(directory, to));
    }
    Ok(reached)
}
