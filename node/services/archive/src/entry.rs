//! Decides whether a message is archived, and builds its archived envelope.

use std::collections::{BTreeSet, HashSet};

use posthouse_directory::{AccountId, DeliveryTarget, Directory};
use posthouse_mime::{Header, decode_words, parse_addresses};
use posthouse_store::{
    ArchiveEnvelope, ArchiveParty, ArchiveRecipient, Direction, IncomingMessage, RecipientTarget,
    ResolvedRecipient,
};
use uuid::Uuid;

use crate::ArchivePolicy;

/// The maximum length of the subject or author that is stored with the message.
const MAX_FIELD_CHARS: usize = 500;
/// The number of expanded recipients after which duplicates are omitted. Hundreds of addresses may
/// expand to the same thousands of users, and a store would reject a request of that size.
const DEDUP_THRESHOLD: usize = 1000;

/// Returns the envelope to archive for a message, or `None` if the rules exclude the message. This
/// function performs no I/O.
pub fn build_entry(
    directory: &Directory,
    arriving: &IncomingMessage<'_>,
) -> Option<ArchiveEnvelope> {
    let IncomingMessage { delivery, sender, provenance, message } = *arriving;
    let header = Header::parse(message);
    let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
    let author = parse_addresses(&first("From").unwrap_or_default(), 10).into_iter();
    let mut author = author.filter_map(|one| Some(format!("{}@{}", one.mailbox?, one.host?)));
    let author: String = author.next().unwrap_or_default().chars().take(MAX_FIELD_CHARS).collect();

    // An external sender can forge a local address.
    let is_local_origin = !provenance.authenticated.is_empty() || provenance.client.is_none();
    let claimed_sender = if sender.is_empty() { &author } else { sender };
    let owner =
        if is_local_origin { directory.accounts_by_address(claimed_sender) } else { Vec::new() };
    let sender =
        ArchiveParty { address: sender.to_owned(), account: owner.first().map(|one| one.id.0) };
    let authenticated: Vec<_> =
        provenance.authenticated.iter().map(|id| account_party(directory, id.0)).collect();
    let recipients = recipients(directory, &provenance.recipients);

    let mut from = BTreeSet::from_iter(domain_of(directory, claimed_sender));
    from.extend(authenticated.iter().filter_map(|one| party_domain(directory, one)));
    let rules = ArchivePolicy::load(directory);
    let mut directions = directions(directory, (is_local_origin, &from), &recipients);
    directions.retain(|direction| rules.includes(*direction));
    if directions.is_empty() {
        return None;
    }
    let subject = decode_words(&first("Subject").unwrap_or_default());
    let subject = subject.trim().chars().take(MAX_FIELD_CHARS).collect();
    let (directions, client) = (directions.into_iter().collect(), provenance.client);
    Some(ArchiveEnvelope {
        delivery,
        matched_scopes: directions,
        sender,
        recipients,
        authenticated,
        client,
        author,
        subject,
    })
}

/// Returns the domains and directions under which a message is classified.
fn directions(
    directory: &Directory,
    (is_local_origin, from): (bool, &BTreeSet<Uuid>),
    recipients: &[ArchiveRecipient],
) -> BTreeSet<(Option<Uuid>, Direction)> {
    let (local, external) = match is_local_origin {
        true => (Direction::Internal, Direction::Out),
        false => (Direction::In, Direction::Relayed),
    };
    let mut directions = BTreeSet::new();
    let (mut has_local, mut has_external) = (false, false);
    for to in recipients {
        let given = domain_of(directory, &to.address);
        let domains: Vec<_> = to.targets.iter().map(|one| party_domain(directory, one)).collect();
        for domain in domains.iter().flatten().chain(&given) {
            directions.insert((Some(*domain), local));
            has_local = true;
        }
        if domains.contains(&None) || (domains.is_empty() && given.is_none()) {
            // A local address may forward the message to an external one.
            directions.extend(given.map(|domain| (Some(domain), external)));
            has_external |= is_local_origin || given.is_none();
        }
    }
    if is_local_origin && has_local {
        directions.extend(from.iter().map(|domain| (Some(*domain), local)));
    }
    if has_external {
        directions.extend(from.iter().map(|domain| (Some(*domain), external)));
        directions.extend(from.is_empty().then_some((None, external)));
    }
    directions
}

fn recipients(directory: &Directory, all: &[ResolvedRecipient]) -> Vec<ArchiveRecipient> {
    let (mut seen, mut count) = (HashSet::new(), 0);
    let recipient = |to: &ResolvedRecipient| {
        let target = |one: &RecipientTarget| match one {
            RecipientTarget::Mailbox(mailbox) => DeliveryTarget::Mailbox(AccountId(mailbox.0)),
            RecipientTarget::Address(address) => DeliveryTarget::Remote(address.clone()),
        };
        let mut targets: Vec<_> = to.targets.iter().map(target).collect();
        if targets.is_empty() {
            targets.extend(directory.resolve(&to.address).targets);
        }
        // Duplicates are tracked per domain, because directions are determined per domain.
        let domain = domain_of(directory, &to.address);
        targets.retain(|one| seen.insert((domain, one.clone())) || count < DEDUP_THRESHOLD);
        count += targets.len();
        let party = |one| match one {
            DeliveryTarget::Mailbox(account) => account_party(directory, account.0),
            DeliveryTarget::Remote(address) => ArchiveParty { address, account: None },
        };
        ArchiveRecipient {
            address: to.address.clone(),
            targets: targets.into_iter().map(party).collect(),
        }
    };
    all.iter().map(recipient).collect()
}

fn account_party(directory: &Directory, id: Uuid) -> ArchiveParty {
    let account = directory.account(AccountId(id));
    let name = account.map(|one| directory.address_of(&one).unwrap_or_else(|| one.name.clone()));
    ArchiveParty { address: name.unwrap_or_default(), account: Some(id) }
}

/// Returns the local domain that a party belongs to.
fn party_domain(directory: &Directory, party: &ArchiveParty) -> Option<Uuid> {
    let account = party.account.and_then(|id| directory.account(AccountId(id)));
    account.map(|account| account.domain.0).or_else(|| domain_of(directory, &party.address))
}

fn domain_of(directory: &Directory, address: &str) -> Option<Uuid> {
    Some(directory.domain_by_name(address.rsplit_once('@')?.1)?.id.0)
}
