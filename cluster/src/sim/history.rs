//! Checks that the operations observed by clients are linearizable.
//!
//! A [`History`] records operations on keyed registers with their call and return times, which are
//! real times or numbers from a [`Sequence`](super::Sequence). [`History::check`] searches for an
//! order of the operations on each key that respects these times and explains every result. It uses
//! the algorithm of Wing and Gong, with Lowe's memoisation of visited states. [`DeliveryTracker`]
//! checks that submitted items arrived exactly once.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    fmt::Debug,
};

#[cfg(test)]
mod tests;

/// The maximum number of search states per key.
const MAX_SEARCH_STATES: usize = 2_000_000;

/// A client's operation on a register, with its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action<V> {
    /// Sets the register.
    Write(V),
    /// Reads the register. The value is `None` if it was never set.
    Read(Option<V>),
}

/// An operation on one register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation<V> {
    pub client: u64,
    /// The call time.
    pub called: u64,
    /// The return time, or `None` if the operation never returned. Such an operation may take
    /// effect at any later time, or never.
    pub returned: Option<u64>,
    pub action: Action<V>,
}

/// The reason why a history is not, or is not known to be, linearizable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinearizabilityError {
    /// No valid order exists. The message lists the operations that cannot follow the longest valid
    /// order.
    #[error("register {key}: {explained} operations can be explained, and then none of: {rest}")]
    Impossible {
        key: String,
        /// The length of the longest valid order.
        explained: usize,
        /// The operations that would have to come next.
        rest: String,
    },
    /// The search exceeded its limit.
    #[error("register {key}: undecided after {MAX_SEARCH_STATES} tries")]
    Undecided { key: String },
}

/// The recorded operations, by key.
#[derive(Clone, Debug)]
pub struct History<K, V> {
    operations: BTreeMap<K, Vec<Operation<V>>>,
}

impl<K, V> Default for History<K, V> {
    fn default() -> Self {
        Self { operations: BTreeMap::new() }
    }
}

impl<K: Ord + Debug, V: Clone + Eq + Debug> History<K, V> {
    /// Records a finished operation. A read that never returned carries no information and should
    /// be omitted.
    pub fn record(&mut self, key: K, operation: Operation<V>) {
        self.operations.entry(key).or_default().push(operation);
    }

    /// Returns the number of operations.
    pub fn len(&self) -> usize {
        self.operations.values().map(Vec::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Checks that the history of each register is linearizable. Registers start unset.
    pub fn check(&self) -> Result<(), LinearizabilityError> {
        for (key, operations) in &self.operations {
            Search::new(operations).run().map_err(|found| found.into_error(format!("{key:?}")))?;
        }
        Ok(())
    }
}

enum SearchFailure {
    Impossible(usize, String),
    Undecided,
}

impl SearchFailure {
    fn into_error(self, key: String) -> LinearizabilityError {
        match self {
            Self::Impossible(explained, rest) => {
                LinearizabilityError::Impossible { key, explained, rest }
            }
            Self::Undecided => LinearizabilityError::Undecided { key },
        }
    }
}

/// A partial order: one bit per linearized operation, and the write that is currently visible.
#[derive(Clone, PartialEq, Eq, Hash)]
struct SearchState {
    done: Vec<u64>,
    value: Option<usize>,
}

impl SearchState {
    fn is_done(&self, at: usize) -> bool {
        self.done.get(at / 64).is_some_and(|word| word & (1 << (at % 64)) != 0)
    }

    fn add(&mut self, at: usize) {
        if let Some(word) = self.done.get_mut(at / 64) {
            *word |= 1 << (at % 64);
        }
    }

    fn count(&self) -> usize {
        self.done.iter().map(|word| word.count_ones() as usize).sum()
    }
}

/// The operations on one register, sorted by call time.
struct Search<'a, V>(Vec<&'a Operation<V>>);

impl<'a, V: Clone + Eq + Debug> Search<'a, V> {
    fn new(operations: &'a [Operation<V>]) -> Self {
        let seen = |value: &V| {
            operations
                .iter()
                .any(|other| matches!(&other.action, Action::Read(Some(v)) if v == value))
        };
        // A write that never returned and was never read need not have happened.
        let counts = |operation: &&Operation<V>| match (&operation.action, operation.returned) {
            (_, Some(_)) => true,
            (Action::Write(value), None) => seen(value),
            (Action::Read(_), None) => false,
        };
        let mut operations: Vec<_> = operations.iter().filter(counts).collect();
        operations.sort_by_key(|operation| operation.called);
        Self(operations)
    }

    fn value(&self, position: &SearchState) -> Option<&V> {
        match &self.0.get(position.value?)?.action {
            Action::Write(value) => Some(value),
            Action::Read(_) => None,
        }
    }

    /// Returns the operations that can come next: those called before any other pending operation
    /// returned.
    fn candidates(&self, position: &SearchState) -> Vec<usize> {
        let (mut end, mut next) = (u64::MAX, Vec::new());
        for (at, operation) in self.0.iter().enumerate() {
            if operation.called > end {
                break;
            }
            if !position.is_done(at) {
                end = end.min(operation.returned.unwrap_or(u64::MAX));
                next.push((at, operation.called));
            }
        }
        next.into_iter().filter(|(_, called)| *called <= end).map(|(at, _)| at).collect()
    }

    /// Linearizes all reads that match the current value, which never rules out a later order.
    /// Returns the remaining candidates.
    fn linearize_reads(&self, position: &mut SearchState) -> Vec<usize> {
        loop {
            let next = self.candidates(position);
            let mut any = false;
            for at in &next {
                let fits = match self.0.get(*at).map(|operation| &operation.action) {
                    Some(Action::Read(value)) => value.as_ref() == self.value(position),
                    _ => false,
                };
                if fits {
                    position.add(*at);
                    any = true;
                }
            }
            if !any {
                return next;
            }
        }
    }

    fn is_complete(&self, position: &SearchState) -> bool {
        let required = |(_, operation): &(usize, &&Operation<V>)| operation.returned.is_some();
        self.0.iter().enumerate().filter(required).all(|(at, _)| position.is_done(at))
    }

    fn run(&self) -> Result<(), SearchFailure> {
        let start = SearchState { done: vec![0; self.0.len().div_ceil(64)], value: None };
        let (mut open, mut tried) = (vec![start], HashSet::new());
        let mut longest: Option<(usize, Vec<usize>)> = None;
        while let Some(mut position) = open.pop() {
            let next = self.linearize_reads(&mut position);
            if self.is_complete(&position) {
                return Ok(());
            }
            let count = position.count();
            if longest.as_ref().is_none_or(|(best, _)| count > *best) {
                longest = Some((count, next.clone()));
            }
            for at in next.into_iter().rev() {
                if matches!(self.0.get(at).map(|o| &o.action), Some(Action::Write(_))) {
                    let mut then = position.clone();
                    then.add(at);
                    then.value = Some(at);
                    if tried.insert(then.clone()) {
                        open.push(then);
                    }
                }
            }
            if tried.len() > MAX_SEARCH_STATES {
                return Err(SearchFailure::Undecided);
            }
        }
        let (explained, rest) = longest.unwrap_or_default();
        let rest: Vec<_> = rest.iter().filter_map(|at| self.0.get(*at)).collect();
        Err(SearchFailure::Impossible(explained, format!("{rest:?}")))
    }
}

/// Tracks submitted items by id, to check that each is delivered exactly once.
#[derive(Clone, Debug)]
pub struct DeliveryTracker<I> {
    offered: BTreeSet<I>,
    acknowledged: BTreeSet<I>,
}

impl<I> Default for DeliveryTracker<I> {
    fn default() -> Self {
        Self { offered: BTreeSet::new(), acknowledged: BTreeSet::new() }
    }
}

/// The differences between the submitted and the delivered items.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeliveryAnomalies<I> {
    /// The items that were acknowledged but are missing.
    pub lost: Vec<I>,
    /// The items that are present more than once.
    pub duplicated: Vec<I>,
    /// The items that are present but were never submitted.
    pub phantoms: Vec<I>,
}

impl<I> DeliveryAnomalies<I> {
    /// Returns whether there are no anomalies.
    pub fn is_empty(&self) -> bool {
        self.lost.is_empty() && self.duplicated.is_empty() && self.phantoms.is_empty()
    }
}

impl<I: Ord + Clone> DeliveryTracker<I> {
    /// Records an item that is about to be submitted.
    pub fn offer(&mut self, id: I) {
        self.offered.insert(id);
    }

    /// Records that an item was acknowledged.
    pub fn acknowledge(&mut self, id: I) {
        self.acknowledged.insert(id);
    }

    /// Returns the number of acknowledged items.
    pub fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// Compares the recorded items with those that were found.
    pub fn check(&self, found: impl IntoIterator<Item = I>) -> DeliveryAnomalies<I> {
        let mut counts = BTreeMap::<I, u64>::new();
        for id in found {
            *counts.entry(id).or_default() += 1;
        }
        let duplicated = counts.iter().filter(|(_, count)| **count > 1).map(|(id, _)| id.clone());
        DeliveryAnomalies {
            lost: self
                .acknowledged
                .iter()
                .filter(|id| !counts.contains_key(*id))
                .cloned()
                .collect(),
            duplicated: duplicated.collect(),
            phantoms: counts.keys().filter(|id| !self.offered.contains(*id)).cloned().collect(),
        }
    }
}
