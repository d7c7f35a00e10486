//! Checks at its send time whether a scheduled message still reaches the recipients that it had when
//! it was submitted. Members leave groups, aliases change and restrictions are added.

use std::collections::{BTreeMap, HashSet};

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

pub(super) fn check(
    directory: &Directory,
    held: &HeldSubmission,
) -> Result<RecipientCheck, UnreadableDocument> {
    let mut by_given = BTreeMap::<String, Vec<&String>>::new();
    for to in &held.recipients {
        if let Some(given) = given_address(to).filter(|given| !is_role(given)) {
            by_given.entry(given.to_lowercase()).or_default().push(&to.address);
        }
    }
    // A spool recipient records only the first of the addresses that have led to it.
    let others = envelope_recipients(&held.submission);
    let mut reached = redirect_targets(directory)?;
    for given in by_given.keys().chain(&others) {
        reached.extend(reached_by(directory, AccountId(held.submission.owner.0), given)?);
    }
    let mut withdrawn = Vec::new();
    for addresses in by_given.into_values() {
        let (kept, lost): (Vec<_>, Vec<_>) =
            addresses.into_iter().partition(|to| reached.contains(&to.to_lowercase()));
        if kept.is_empty() {
            return Ok(RecipientCheck::Unreachable);
        }
        withdrawn.extend(lost.into_iter().cloned());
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

/// Returns the spool addresses to which the author's mail for `given` would now go.
fn reached_by(
    directory: &Directory,
    author: AccountId,
    given: &str,
) -> Result<Vec<String>, UnreadableDocument> {
    let permitted = directory.restricted_targets(given, SenderIdentity::User(author))?;
    let targets = permitted.unwrap_or_else(|| targets_of(directory, given));
    // The queue resolves some addresses itself, such as those of rooms.
    let own = (!targets.is_empty()).then(|| given.to_lowercase());
    Ok(targets.iter().flat_map(|to| spellings(directory, to)).chain(own).collect())
}

/// Returns the spool addresses that mail flow rules put in the place of recipients.
fn redirect_targets(directory: &Directory) -> Result<HashSet<String>, UnreadableDocument> {
    let rules =
        mail_rules(directory)?.into_iter().filter(|rule| rule.decision == Decision::Redirect);
    let targets =
        rules.flat_map(|rule| targets_of(directory, &rule_recipient(directory, &rule.address)));
    Ok(targets.flat_map(|to| spellings(directory, &to)).collect())
}

/// Returns the addresses under which a target can be spooled, in lower case.
fn spellings(directory: &Directory, target: &DeliveryTarget) -> Vec<String> {
    let all = match target {
        DeliveryTarget::Remote(address) => vec![address.clone()],
        DeliveryTarget::Mailbox(user) => {
            let domains = directory.domains().into_iter();
            let by_id = domains.map(|domain| format!("{}@{}", user.0.simple(), domain.name));
            let own = directory.addresses_of(*user).into_iter();
            own.chain(by_id).chain(directory.old_server_address(*user)).collect()
        }
    };
    all.iter().map(|address| address.to_lowercase()).collect()
}
