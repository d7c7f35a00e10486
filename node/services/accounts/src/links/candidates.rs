//! Collects the pairs of accounts that may stand for the same person or group.
//!
//! Outside an acquisition, only conflicts, reused names, former SIDs and disconnected accounts are
//! examined, so the dashboard can ask often.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use posthouse_api_types::MatchEvidence;
use posthouse_directory::{
    Account, AccountEntry, AccountId, AccountKind, AccountOriginView, Directory, DismissedMatch,
    SourceId, SourceState, name,
};

use super::{Pair, caveats, is_same_entry, source_name, source_of};

/// Restricts the matches to people who move from one directory connection to another.
#[derive(Clone, Copy, Debug)]
pub struct Acquisition {
    pub from: SourceId,
    pub into: SourceId,
}

pub(super) struct Candidate {
    pub(super) pair: Pair,
    pub(super) evidence: BTreeSet<MatchEvidence>,
}

impl Candidate {
    /// Returns whether the directory itself says that both accounts have the same owner.
    pub(super) fn is_proven(&self) -> bool {
        self.evidence.first().is_some_and(|best| *best <= MatchEvidence::SidHistory)
    }
}

struct Collector<'a> {
    directory: &'a Directory,
    acquisition: Option<Acquisition>,
    /// By the id of the new account, and then that of the account to keep.
    found: BTreeMap<(AccountId, AccountId), Candidate>,
}

/// Returns the candidates. Weaker ones are omitted if either account has a proven one.
pub(super) fn collect(directory: &Directory, acquisition: Option<Acquisition>) -> Vec<Candidate> {
    let mut collector = Collector { directory, acquisition, found: BTreeMap::new() };
    for (new, keep) in directory.sid_predecessors() {
        collector.add(new, keep, MatchEvidence::SidHistory);
    }
    collector.add_conflicts();
    collector.add_reused_names();
    match acquisition {
        Some(acquisition) => {
            let old = directory.accounts_of(acquisition.from);
            collector.add_same_entries(&old);
            collector.add_similar_names(&old, &directory.accounts_of(acquisition.into));
        }
        None => collector.add_same_entries(&directory.disconnected_accounts()),
    }
    let mut all: Vec<_> = collector.found.into_values().collect();
    let ids = |one: &Candidate| [one.pair.keep.id, one.pair.other.id];
    let proven: BTreeSet<_> = all.iter().filter(|one| one.is_proven()).flat_map(ids).collect();
    all.retain(|one| one.is_proven() || !ids(one).iter().any(|id| proven.contains(id)));
    all
}

/// Returns whether the account's entry still exists in a directory that is connected.
pub(super) fn has_entry(directory: &Directory, account: &Account) -> bool {
    source_of(account).is_some_and(|source| source_name(directory, source).is_some())
        && !account.state.view().has_left_source()
}

/// Returns whether the account's entry exists and is not disabled.
pub(super) fn has_active_entry(directory: &Directory, account: &Account) -> bool {
    let states = directory.account_states(account.id);
    has_entry(directory, account) && states.is_some_and(|it| it.source != SourceState::Disabled)
}

impl Collector<'_> {
    fn add(&mut self, new: AccountId, keep: AccountId, evidence: MatchEvidence) {
        let Some(pair) = self.eligible(new, keep, evidence) else { return };
        let candidate = Candidate { pair, evidence: BTreeSet::new() };
        self.found.entry((new, keep)).or_insert(candidate).evidence.insert(evidence);
    }

    fn eligible(&self, new: AccountId, keep: AccountId, evidence: MatchEvidence) -> Option<Pair> {
        let directory = self.directory;
        let (other, keep): (Arc<Account>, _) = (directory.account(new)?, directory.account(keep)?);
        let pair = Pair { keep, other, takes_entry: true };
        let Pair { keep, other, .. } = &pair;
        let (from, into) = (source_of(keep), source_of(other));
        let is_in_scope = match self.acquisition {
            Some(acquisition) => (from, into) == (Some(acquisition.from), Some(acquisition.into)),
            // A conflict can be mutual, and the older account has the mail.
            None => {
                evidence == MatchEvidence::SidHistory
                    || from.is_none()
                    || keep.created <= other.created
            }
        };
        let is_eligible = is_in_scope
            && matches!(keep.kind, AccountKind::User(_) | AccountKind::Group(_))
            && has_entry(directory, other)
            && !(from == into && has_active_entry(directory, keep))
            && (evidence != MatchEvidence::SameEntry || is_same_entry(keep, other))
            && !directory.contains::<DismissedMatch>((other.id.0, keep.id.0))
            && caveats::obstacle(directory, &pair).is_none();
        is_eligible.then_some(pair)
    }

    /// Adds the accounts that have a name or an address which a new entry lacks.
    fn add_conflicts(&mut self) {
        let directory = self.directory;
        for collision in directory.collisions() {
            let new = collision.account;
            let Some(entry) = directory.entry(new) else { continue };
            let wanted = name::fold(&collision.name);
            for holder in directory.entries_by_name(entry.view().domain, &wanted) {
                self.add(new, holder.id(), MatchEvidence::Name);
            }
            for address in directory.wanted_addresses(new) {
                for owner in directory.address_owners(&address) {
                    self.add(new, owner.account, MatchEvidence::Address);
                }
            }
        }
    }

    /// Adds the accounts of deleted entries whose names have passed to other entries. A different
    /// personal name does not rule out the same person, who may have married.
    fn add_reused_names(&mut self) {
        let directory = self.directory;
        for entry in directory.accounts_with_placeholder_name() {
            let former = entry.view();
            let is_deleted = former.state.source_state() == Some(SourceState::Removed);
            let Some((name, _)) = former.name.split_once('~').filter(|_| is_deleted) else {
                continue;
            };
            for holder in directory.entries_by_name(former.domain, name) {
                self.add(holder.id(), former.id, MatchEvidence::Name);
            }
        }
    }

    /// Adds those of the `old` accounts whose entries another connection maps too.
    fn add_same_entries(&mut self, old: &[AccountEntry]) {
        let sources = self.directory.sources();
        for account in old.iter().map(AccountEntry::view) {
            let AccountOriginView::Mapped { key, .. } = account.origin else { continue };
            for source in &sources {
                if let Some(new) = self.directory.mapped_account(source.id, key) {
                    self.add(new.id, account.id, MatchEvidence::SameEntry);
                }
            }
        }
    }

    /// Pairs the accounts that have no better match by their login names and display names.
    fn add_similar_names(&mut self, old: &[AccountEntry], new: &[AccountEntry]) {
        let matched: BTreeSet<_> =
            self.found.keys().flat_map(|(new, keep)| [*new, *keep]).collect();
        let names = |entry: &AccountEntry| {
            let account = entry.view();
            let names = [account.name, account.display_name].map(name::fold_whitespace);
            let is_open = !matched.contains(&account.id);
            Vec::from_iter(names.into_iter().filter(|name| is_open && !name.is_empty()))
        };
        let mut by_name: HashMap<String, Vec<AccountId>> = HashMap::new();
        for entry in new {
            for name in names(entry) {
                by_name.entry(name).or_default().push(entry.id());
            }
        }
        for entry in old {
            for name in names(entry) {
                let namesakes = by_name.get(&name).into_iter().flatten();
                for new in namesakes.take(MAX_NAMESAKES) {
                    self.add(*new, entry.id(), MatchEvidence::SimilarName);
                }
            }
        }
    }
}

/// Limits the proposals for a common name, whose number would otherwise be quadratic.
const MAX_NAMESAKES: usize = 5;
