//! Decides whether a message is archived, and builds its archived envelope.

use std::collections::{BTreeSet, HashSet};

use posthouse_directory::{AccountId, Directory, Target};
use posthouse_mime::{Header, addresses, decode_words};
use posthouse_store::{Addressed, Arriving, Direction, Entry, Party, Reached, Recipient};
use uuid::Uuid;

use crate::Rules;

/// The maximum length of the subject or author that is stored with the message.
const LONGEST: usize = 500;
/// The number of expanded recipients after which duplicates are omitted. Hundreds of addresses may
/// expand to the same thousands of users, and a store would reject a request of that size.
const REPEATED: usize = 1000;

/// Returns the envelope to archive for a message, or `None` if the rules exclude the message. This
/// function performs no I/O.
pub fn entry(directory: &Directory, arriving: &Arriving<'_>) -> Option<Entry> {
    let Arriving { delivery, sender, provenance, message } = *arriving;
    let header = Header::of(message);
    let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
    let author = addresses(&first("From").unwrap_or_default(), 10).into_iter();
    let mut author = author.filter_map(|one| Some(format!("{}@{}", one.mailbox?, one.host?)));
    let author: String = author.next().unwrap_or_default().chars().take(LONGEST).collect();

    // An external sender can forge a local address.
    let is_ours = !provenance.signed_on.is_empty() || provenance.client.is_none();
    let written = if sender.is_empty() { &author } else { sender };
    let owner = if is_ours { directory.with_address(written) } else { Vec::new() };
    let sender = Party { address: sender.to_owned(), account: owner.first().map(|one| one.id.0) };
    let signed_on: Vec<_> = provenance.signed_on.iter().map(|id| person(directory, id.0)).collect();
    let recipients = recipients(directory, &provenance.recipients);

    let mut from = BTreeSet::from_iter(domain_of(directory, written));
    from.extend(signed_on.iter().filter_map(|one| home_of(directory, one)));
    let rules = Rules::of(directory);
    let mut ways = ways(directory, (is_ours, &from), &recipients);
    ways.retain(|way| rules.want(*way));
    if ways.is_empty() {
        return None;
    }
    let subject = decode_words(&first("Subject").unwrap_or_default());
    let subject = subject.trim().chars().take(LONGEST).collect();
    let (ways, client) = (ways.into_iter().collect(), provenance.client);
    Some(Entry { delivery, ways, sender, recipients, signed_on, client, author, subject })
}

/// Returns the domains and directions under which a message is classified.
fn ways(
    directory: &Directory,
    (is_ours, from): (bool, &BTreeSet<Uuid>),
    recipients: &[Recipient],
) -> BTreeSet<(Option<Uuid>, Direction)> {
    let (here, away) = match is_ours {
        true => (Direction::Internal, Direction::Out),
        false => (Direction::In, Direction::Relayed),
    };
    let mut ways = BTreeSet::new();
    let (mut stays, mut leaves) = (false, false);
    for to in recipients {
        let given = domain_of(directory, &to.address);
        let homes: Vec<_> = to.reached.iter().map(|one| home_of(directory, one)).collect();
        for domain in homes.iter().flatten().chain(&given) {
            ways.insert((Some(*domain), here));
            stays = true;
        }
        if homes.contains(&None) || (homes.is_empty() && given.is_none()) {
            // A local address may forward the message to an external one.
            ways.extend(given.map(|domain| (Some(domain), away)));
            leaves |= is_ours || given.is_none();
        }
    }
    if is_ours && stays {
        ways.extend(from.iter().map(|domain| (Some(*domain), here)));
    }
    if leaves {
        ways.extend(from.iter().map(|domain| (Some(*domain), away)));
        ways.extend(from.is_empty().then_some((None, away)));
    }
    ways
}

fn recipients(directory: &Directory, all: &[Addressed]) -> Vec<Recipient> {
    let (mut named, mut count) = (HashSet::new(), 0);
    let recipient = |to: &Addressed| {
        let target = |one: &Reached| match one {
            Reached::Mailbox(mailbox) => Target::Mailbox(AccountId(mailbox.0)),
            Reached::Address(address) => Target::Remote(address.clone()),
        };
        let mut targets: Vec<_> = to.reached.iter().map(target).collect();
        if targets.is_empty() {
            targets.extend(directory.resolve(&to.address).targets);
        }
        // Duplicates are tracked per domain, because directions are determined per domain.
        let domain = domain_of(directory, &to.address);
        targets.retain(|one| named.insert((domain, one.clone())) || count < REPEATED);
        count += targets.len();
        let party = |one| match one {
            Target::Mailbox(account) => person(directory, account.0),
            Target::Remote(address) => Party { address, account: None },
        };
        Recipient { address: to.address.clone(), reached: targets.into_iter().map(party).collect() }
    };
    all.iter().map(recipient).collect()
}

fn person(directory: &Directory, id: Uuid) -> Party {
    let account = directory.account(AccountId(id));
    let name = account.map(|one| directory.address_of(&one).unwrap_or_else(|| one.name.clone()));
    Party { address: name.unwrap_or_default(), account: Some(id) }
}

/// Returns the local domain that a party belongs to.
fn home_of(directory: &Directory, party: &Party) -> Option<Uuid> {
    let account = party.account.and_then(|id| directory.account(AccountId(id)));
    account.map(|account| account.domain.0).or_else(|| domain_of(directory, &party.address))
}

fn domain_of(directory: &Directory, address: &str) -> Option<Uuid> {
    Some(directory.domain_named(address.rsplit_once('@')?.1)?.id.0)
}
