//! Proposes matches, and decides which of them are safe enough for a bulk link.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use posthouse_api_types::{
    AccountMatch, AccountMatches, LinkCaveat, LinkInput, LinkPair, MatchEvidence,
};
use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountOrigin, Directory, DismissedMatch, Feature, ForwardTo,
};

use super::{
    Acquisition, Pair,
    candidates::{self, Candidate, has_active_entry},
    caveats::{self, Successors},
    check_permitted, has_placeholder_name, link, source_name, source_of, view,
};
use crate::{AccountError, AdminContext};

/// Returns the proposed matches. Nothing is changed.
pub fn matches(
    context: &AdminContext,
    acquisition: Option<Acquisition>,
) -> Result<AccountMatches, AccountError> {
    check_permitted(context)?;
    let directory = &context.directory;
    if let Some(Acquisition { from, into }) = acquisition {
        for (field, id) in [("from", from), ("into", into)] {
            source_name(directory, id).ok_or_else(|| AccountError::unknown("source", field))?;
        }
        if from == into {
            return Err(AccountError::invalid(
                "into",
                "choose two different directory connections",
            ));
        }
    }
    let mut candidates = candidates::collect(directory, acquisition);
    // A group's new members must have been linked before the group is.
    candidates
        .sort_by_cached_key(|one| (one.pair.keep.user().is_none(), one.pair.keep.name.clone()));
    let doubts = assess(directory, &candidates, acquisition.is_some());
    let matched: BTreeSet<_> = candidates.iter().map(|one| one.pair.keep.id).collect();
    let describe = |(candidate, doubts)| account_match(directory, candidate, doubts);
    let mut items: Vec<_> = candidates.iter().zip(doubts).map(describe).collect();
    add_contacts(directory, acquisition, &mut items);
    let old = acquisition.map(|it| directory.accounts_of(it.from)).unwrap_or_default();
    let old = old.iter().map(|entry| entry.view());
    let old = old.filter(|one| one.user().is_some() && one.state.is_in_use());
    Ok(AccountMatches { items, unmatched: old.filter(|one| !matched.contains(&one.id)).count() })
}

/// Returns the number of new directory entries that probably belong to an existing account.
pub fn waiting_matches(directory: &Directory) -> usize {
    if !directory.supports(Feature::AccountLinks) {
        return 0;
    }
    let candidates = candidates::collect(directory, None);
    BTreeSet::from_iter(candidates.iter().map(|one| one.pair.other.id)).len()
}

/// Links each disconnected account to its own entry, if a conflict has disabled the account that a
/// new connection created for that entry. Returns the problems.
pub async fn link_reconnected(context: &AdminContext) -> Result<Vec<String>, AccountError> {
    let directory = &context.directory;
    if !directory.supports(Feature::AccountLinks) || directory.collisions().is_empty() {
        return Ok(Vec::new());
    }
    let mut candidates = candidates::collect(directory, None);
    candidates.retain(|one| one.evidence.contains(&MatchEvidence::SameEntry));
    // Of several disconnected accounts, the oldest is the one that was in use.
    candidates.sort_by_key(|one| (one.pair.keep.user().is_none(), one.pair.keep.created));
    let mut seen = BTreeSet::new();
    candidates
        .retain(|one| has_placeholder_name(&one.pair.other) && seen.insert(one.pair.other.id));
    let pairs = candidates.iter().take(LinkInput::MAX_PAIRS).map(|one| one.pair.ids()).collect();
    let results = link(context, &LinkInput { pairs, dry_run: false }).await?;
    let problems = results.into_iter().filter_map(|result| {
        Some(format!("cannot link {} to its directory entry: {}", result.keep, result.problem?))
    });
    Ok(problems.collect())
}

/// Returns the doubts about each candidate.
fn assess(
    directory: &Directory,
    candidates: &[Candidate],
    is_acquisition: bool,
) -> Vec<Vec<LinkCaveat>> {
    let mut occurrences: HashMap<AccountId, usize> = HashMap::new();
    for id in candidates.iter().flat_map(|one| [one.pair.keep.id, one.pair.other.id]) {
        *occurrences.entry(id).or_default() += 1;
    }
    let kept = candidates.iter().map(|one| one.pair.keep.id).collect();
    let last_administrator = caveats::last_local_administrator(directory, &kept);
    let own_doubts = |candidate: &Candidate| {
        let Pair { keep, other, .. } = &candidate.pair;
        let mut doubts = caveats::doubts(directory, &candidate.pair);
        if [keep.id, other.id].iter().any(|id| occurrences.get(id).is_some_and(|n| *n > 1)) {
            doubts.push(LinkCaveat::Ambiguous);
        }
        if !doubts.contains(&LinkCaveat::NamesDiffer)
            && is_weak(directory, candidate, is_acquisition)
        {
            doubts.push(LinkCaveat::WeakEvidence);
        }
        if last_administrator == Some(keep.id) {
            doubts.push(LinkCaveat::LastLocalAdministrator);
        }
        doubts
    };
    let mut all: Vec<_> = candidates.iter().map(own_doubts).collect();
    let ready = candidates.iter().zip(&all).filter(|(_, doubts)| doubts.is_empty());
    let successors: Successors =
        ready.map(|(one, _)| (one.pair.other.id, one.pair.keep.id)).collect();
    for (candidate, doubts) in candidates.iter().zip(&mut all) {
        if !candidate.evidence.contains(&MatchEvidence::SameEntry)
            && !caveats::lost_members(directory, &candidate.pair, &successors).is_empty()
        {
            doubts.push(LinkCaveat::LosesMembers);
        }
    }
    all
}

/// Returns whether the new entry could as well belong to somebody else of the same name.
fn is_weak(directory: &Directory, candidate: &Candidate, is_acquisition: bool) -> bool {
    let Candidate { pair: Pair { keep, other, .. }, evidence } = candidate;
    let has_same_name = keep.user().is_none() || caveats::names_agree(keep, other) == Some(true);
    if candidate.is_proven() {
        false
    } else if evidence.contains(&MatchEvidence::SimilarName) || has_placeholder_name(keep) {
        true
    } else if has_active_entry(directory, keep) {
        // Two companies can each employ a person of this name.
        !(is_acquisition && has_same_name && evidence.contains(&MatchEvidence::Address))
    } else {
        // The name of somebody who has left may have been given to another person.
        !(has_same_name || (keep.origin == AccountOrigin::Local && keep.state.is_in_use()))
    }
}

fn account_match(
    directory: &Directory,
    candidate: &Candidate,
    doubts: Vec<LinkCaveat>,
) -> AccountMatch {
    let Pair { keep, other, .. } = &candidate.pair;
    AccountMatch {
        keep: view(directory, keep),
        new: Some(view(directory, other)),
        contacts: Vec::new(),
        evidence: candidate.evidence.iter().copied().collect(),
        names_agree: caveats::names_agree(keep, other),
        doubts,
        pairs: vec![candidate.pair.ids()],
    }
}

/// Adds each contact that has a user's address to the match of that user, or as a match of its own.
fn add_contacts(
    directory: &Directory,
    acquisition: Option<Acquisition>,
    items: &mut Vec<AccountMatch>,
) {
    let mut rows = BTreeMap::new();
    for (row, item) in items.iter().enumerate() {
        rows.extend(
            item.new.iter().chain([&item.keep]).map(|account| (AccountId(account.id), row)),
        );
    }
    let filter = AccountFilter { kind: Some("contact"), ..AccountFilter::default() };
    for contact in directory.list_all(&filter) {
        let Some(user) = colleague_of(directory, &contact) else { continue };
        let names_agree = caveats::names_agree(&user, &contact);
        let pair = LinkPair { keep: user.id.0, other: contact.id.0, takes_entry: false };
        let row = rows.get(&user.id).filter(|_| names_agree != Some(false));
        if let Some(item) = row.and_then(|row| items.get_mut(*row)) {
            item.contacts.push(view(directory, &contact));
            item.pairs.push(LinkPair { keep: item.keep.id, ..pair });
        } else if acquisition.is_none_or(|it| source_of(&user) == Some(it.from)) {
            items.push(AccountMatch {
                keep: view(directory, &user),
                new: None,
                contacts: vec![view(directory, &contact)],
                evidence: vec![MatchEvidence::Address],
                names_agree,
                doubts: Vec::from_iter(
                    (names_agree == Some(false)).then_some(LinkCaveat::NamesDiffer),
                ),
                pairs: vec![pair],
            });
        }
    }
}

/// Returns the user who receives the mail for a contact's primary address.
fn colleague_of(directory: &Directory, contact: &Account) -> Option<Arc<Account>> {
    let hosted = |address: &String| directory.hosted_address(address, contact.domain);
    // A sync leaves a contact only a forward to an address that another account has.
    let address = match directory.source_attributes(contact.id).forward.map(|one| one.to) {
        Some(ForwardTo::Address(address)) => hosted(&address)?,
        _ => {
            let wanted = directory.wanted_addresses(contact.id).into_iter().next();
            wanted.or_else(|| hosted(contact.addresses.first()?))?
        }
    };
    let owners = directory.address_owners(&address).into_iter();
    let mut owners = owners.filter_map(|owner| directory.account(owner.account));
    owners.find(|owner| {
        owner.user().is_some()
            && !owner.is_public()
            && !directory.contains::<DismissedMatch>((contact.id.0, owner.id.0))
    })
}
