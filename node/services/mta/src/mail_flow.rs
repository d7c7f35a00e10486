//! What mail flow rules and journaling need to know about recipients, both at acceptance and in the
//! queue.

use posthouse_directory::{
    AccountId, DeliveryTarget, Directory, ListFunction, SenderIdentity, UnreadableDocument,
};
use posthouse_filter::rules::{ActiveMailRules, MailScope, is_external, reaches_external};
use posthouse_mime::Header;
use posthouse_smtp_proto::Address;
use posthouse_store::{
    QueuedMailbox, RelayRecipient,
    directive::{Directive, MailOrigin, MailOriginKind},
};

use crate::{
    List,
    journal::Journaling,
    mailboxes::{is_deliverable, postmaster_account},
    queue::{dkim::is_locally_submitted, is_redirected},
    sent_ids::is_restricted,
    transaction::Recipient,
};

/// Returns the spool recipients of a message that the server sends on somebody's behalf. Every such
/// message must be spooled with them, or it evades the rules and the journal.
pub(crate) fn screened(
    directory: &Directory,
    origin: MailOrigin,
    recipients: Vec<RelayRecipient>,
) -> Vec<RelayRecipient> {
    let is_open = |to: &RelayRecipient| {
        restricted_sender(&origin)
            .is_none_or(|sender| directory.restricted_targets(&to.address, sender) == Ok(None))
    };
    if recipients.is_empty()
        || !directory.screens_generated_mail() && recipients.iter().all(is_open)
    {
        return recipients;
    }
    vec![Directive::Screen { origin, recipients }.into()]
}

/// Returns whether a report or an automatic reply about the stored `original` may go to `sender`.
/// An outsider can give a restricted address as the envelope sender, and the answer would carry the
/// outsider's text past the restriction.
pub(crate) fn may_answer(directory: &Directory, sender: &str, original: &[u8]) -> bool {
    let header = Header::parse(original);
    // A message without a Received field was written by this server, or is damaged.
    header.all("Received").next().is_none()
        || is_locally_submitted(&header)
        || is_redirected(original)
        || directory.list_address(sender).is_some_and(|to| to.function == ListFunction::Bounces)
        || !is_restricted(directory, sender)
}

/// How a bounce reaches the envelope sender.
pub(crate) enum BounceRoute {
    /// Through [`Directive::Screen`], which is the only spool recipient.
    Screened(RelayRecipient),
    /// As usual, together with the directive that journals it, if any.
    Direct(Option<RelayRecipient>),
}

impl BounceRoute {
    /// The envelope sender may be the forged address of a restricted group, and a returned message
    /// may be one that must not leave. A local user gets it back regardless of the rules, because
    /// it may be the only copy. The postmaster stands in for a group that takes no reports, whose
    /// address a device has used.
    pub(crate) fn new(directory: &Directory, sender: &str, returns_message: bool) -> Self {
        let remaining = directory.restricted_targets(sender, SenderIdentity::Report);
        let is_open = remaining == Ok(None);
        if is_open && !(returns_message && directory.screens_generated_mail()) {
            return Self::Direct(None);
        }
        if is_open
            && !reaches_external(directory, sender)
            && let Ok(journaling) = Journaling::load(directory)
        {
            return Self::Direct(journaling.directive(directory, sender));
        }
        let origin = MailOrigin { kind: MailOriginKind::AutomaticReply, author: None, via: None };
        let to = match remaining == Ok(Some(Vec::new())) {
            true => Address::postmaster(&directory.cluster_name()).to_string(),
            false => sender.to_owned(),
        };
        let recipients = vec![RelayRecipient::new(to, None, 0)];
        Self::Screened(Directive::Screen { origin, recipients }.into())
    }
}

/// Returns the sender to whom screening applies the delivery restrictions. For the other kinds of
/// mail, they are applied before the message is spooled.
pub(crate) fn restricted_sender(origin: &MailOrigin) -> Option<SenderIdentity<'static>> {
    match origin.kind {
        MailOriginKind::Scheduling => Some(SenderIdentity::User(AccountId(origin.author?.0))),
        MailOriginKind::AutomaticReply => Some(SenderIdentity::Report),
        MailOriginKind::Forward
        | MailOriginKind::InboundForward
        | MailOriginKind::LocalPost
        | MailOriginKind::ExternalPost => None,
    }
}

/// Returns what the sender may reach of a recipient. The queue would expand its address in full, so
/// it is replaced with the remaining targets if a restriction excludes any.
pub(crate) fn permitted_recipients(
    directory: &Directory,
    sender: SenderIdentity<'_>,
    to: RelayRecipient,
) -> Result<Vec<RelayRecipient>, UnreadableDocument> {
    let Some(targets) = directory.restricted_targets(&to.address, sender)? else {
        return Ok(vec![to]);
    };
    let recipient = |target: DeliveryTarget| {
        let address = match target {
            DeliveryTarget::Remote(address) => address,
            DeliveryTarget::Mailbox(user) => match directory.old_server_address(user) {
                Some(address) => address,
                None => return mailbox_recipient(directory, user, &to),
            },
        };
        Some(in_place_of(&to, address, to.notify()))
    };
    Ok(targets.into_iter().filter(is_deliverable).filter_map(recipient).collect())
}

fn mailbox_recipient(
    directory: &Directory,
    user: AccountId,
    given: &RelayRecipient,
) -> Option<RelayRecipient> {
    let own = directory.addresses_of(user).into_iter().next();
    let mailbox = QueuedMailbox {
        delivered_to: Some(&given.address),
        policy_applied: directory.is_delivery_final(user),
        by_id: own.is_none(),
    };
    let (_, domain) = given.address.rsplit_once('@')?;
    let address = own.unwrap_or_else(|| format!("{}@{domain}", user.0.simple()));
    Some(RelayRecipient::mailbox(address, mailbox, given.notify()))
}

/// Returns a recipient that gets the mail for `given`, and that reports name as `given`.
pub(crate) fn in_place_of(given: &RelayRecipient, address: String, notify: u8) -> RelayRecipient {
    let original = given.original().map_or_else(|| format!("rfc822;{}", given.address), Into::into);
    RelayRecipient::new(address, Some(original), notify)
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
    // An inbound rule tests the members of a group separately, as `member_addresses`.
    let tests_targets = scope != MailScope::Inbound || targets.len() == 1;
    let mut targets = targets.iter().filter(|one| is_in_scope(directory, one, scope)).peekable();
    let given = targets.peek().map(|_| address);
    let targets = targets.filter(|_| tests_targets);
    given.into_iter().chain(targets.filter_map(|one| target_address(directory, one))).collect()
}

/// Returns the addresses behind the recipients that have several targets, and the local members of
/// mailing lists, if the rules test them.
pub(crate) fn member_addresses(
    directory: &Directory,
    rules: &ActiveMailRules,
    recipients: &[Recipient],
) -> Vec<String> {
    if !rules.tests_members() {
        return Vec::new();
    }
    let targets = recipients.iter().filter(|to| to.targets.len() > 1).flat_map(|to| &to.targets);
    let all = recipients.iter().flat_map(|to| &to.targets).cloned().collect();
    let subscribers = List::local_members(directory, all);
    targets.chain(&subscribers).filter_map(|target| member_address(directory, target)).collect()
}

pub(crate) fn member_address(directory: &Directory, target: &DeliveryTarget) -> Option<String> {
    target_address(directory, target).map(|address| address.to_lowercase())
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
