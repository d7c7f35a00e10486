//! What mail flow rules and journaling need to know about recipients, both at acceptance and in the
//! queue.

use posthouse_directory::{AccountId, DeliveryTarget, Directory};
use posthouse_filter::rules::{MailScope, is_external, reaches_external};
use posthouse_store::{
    RelayRecipient,
    directive::{Directive, MailOrigin},
};

use crate::mailboxes::postmaster_account;

/// Returns the spool recipients of a message that the server sends on somebody's behalf. Every such
/// message must be spooled with them, or it evades the rules and the journal.
pub(crate) fn screened(
    directory: &Directory,
    origin: MailOrigin,
    recipients: Vec<RelayRecipient>,
) -> Vec<RelayRecipient> {
    if recipients.is_empty() || !directory.screens_generated_mail() {
        return recipients;
    }
    vec![Directive::Screen { origin, recipients }.into()]
}

/// A mailing list is both outbound and internal, because its members are determined later.
pub(crate) fn is_in_scope(
    directory: &Directory,
    target: &DeliveryTarget,
    scope: MailScope,
) -> bool {
    match (scope, target) {
        (MailScope::Inbound, _) | (MailScope::Internal, DeliveryTarget::Mailbox(_)) => true,
        (MailScope::Outbound, DeliveryTarget::Mailbox(_)) => false,
        (MailScope::Outbound, DeliveryTarget::Remote(to)) => reaches_external(directory, to),
        (MailScope::Internal, DeliveryTarget::Remote(to)) => !is_external(directory, to),
    }
}

pub(crate) fn target_address(directory: &Directory, target: &DeliveryTarget) -> Option<String> {
    match target {
        DeliveryTarget::Mailbox(id) => directory.addresses_of(*id).into_iter().next(),
        DeliveryTarget::Remote(address) => Some(address.clone()),
    }
}

/// Returns the values that the `recipient` condition of a rule tests, which are none if the
/// recipient is outside the scope. They include the targets, so that an alias evades no rule.
pub(crate) fn tested_addresses(
    directory: &Directory,
    (address, targets): (String, &[DeliveryTarget]),
    scope: MailScope,
) -> Vec<String> {
    let mut targets = targets.iter().filter(|one| is_in_scope(directory, one, scope)).peekable();
    let given = targets.peek().map(|_| address);
    // The filter evaluates the other inbound rules, and tests only the envelope.
    let targets = targets.filter(|_| scope != MailScope::Inbound);
    given.into_iter().chain(targets.filter_map(|one| target_address(directory, one))).collect()
}

/// Returns whether the account has this address, or is a member of the group that has it.
pub(crate) fn belongs_to(directory: &Directory, account: AccountId, address: &str) -> bool {
    let groups = directory.memberships(account);
    let named = directory.accounts_by_address(address);
    named.iter().any(|one| one.id == account || groups.contains(&one.id))
}

/// An address without local targets is left to the queue, which sends or bounces the message.
pub(crate) fn targets_of(directory: &Directory, address: &str) -> Vec<DeliveryTarget> {
    let targets = directory.resolve(address).targets;
    if targets.is_empty() { vec![DeliveryTarget::Remote(address.to_owned())] } else { targets }
}

/// Returns whether an address is in a local domain, and nobody receives its mail.
pub fn is_dead_address(directory: &Directory, address: &str) -> bool {
    let domain = address.rsplit_once('@').and_then(|(_, host)| directory.domain_by_name(host));
    let Some(domain) = domain else { return false };
    let found = directory.resolve(address);
    found.targets.is_empty() && (found.left || !directory.is_split_domain(domain.id))
}

/// Returns the address to which a rule copies or redirects mail. The postmaster stands in for a
/// recipient who is gone, because a copy cannot bounce.
pub(crate) fn rule_recipient(directory: &Directory, address: &str) -> String {
    let substitute = is_dead_address(directory, address).then(|| postmaster_account(directory));
    let substitute = substitute.flatten().map(DeliveryTarget::Mailbox);
    substitute.and_then(|to| target_address(directory, &to)).unwrap_or_else(|| address.to_owned())
}
