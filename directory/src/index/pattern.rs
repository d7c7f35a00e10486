//! Wildcard aliases, ordered from most to least specific.

use std::{cmp::Reverse, collections::BTreeMap};

use crate::{AccountId, name};

/// The sort key for specificity: more literal characters first, then fewer `*`, then more `?`. The
/// catch-all sorts last.
type Rank = (Reverse<usize>, usize, Reverse<usize>, String);

fn rank(pattern: &str) -> Rank {
    let count = |c: char| pattern.chars().filter(|p| *p == c).count();
    let (stars, marks) = (count('*'), count('?'));
    (Reverse(pattern.chars().count() - stars - marks), stars, Reverse(marks), pattern.to_owned())
}

/// The wildcard aliases of one domain.
#[derive(Default)]
pub(super) struct WildcardAliases(BTreeMap<Rank, Vec<AccountId>>);

impl WildcardAliases {
    pub(super) fn add(&mut self, pattern: &str, alias: AccountId) {
        let aliases = self.0.entry(rank(pattern)).or_default();
        aliases.push(alias);
        aliases.sort_unstable();
    }

    pub(super) fn remove(&mut self, pattern: &str, alias: AccountId) {
        let rank = rank(pattern);
        if let Some(aliases) = self.0.get_mut(&rank) {
            aliases.retain(|a| *a != alias);
            if aliases.is_empty() {
                self.0.remove(&rank);
            }
        }
    }

    /// Returns the matching patterns with their aliases, most specific first.
    pub(super) fn matching(&self, local: &str) -> impl Iterator<Item = (&str, &[AccountId])> {
        self.0
            .iter()
            .map(|(rank, aliases)| (rank.3.as_str(), aliases.as_slice()))
            .filter(move |(pattern, _)| name::matches(pattern, local))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_ordered_by_specificity() {
        let mut patterns = WildcardAliases::default();
        for pattern in ["*", "info*", "i*", "info?", "????", "*fo*", "in*fo*"] {
            patterns.add(pattern, AccountId(uuid::Uuid::nil()));
        }
        for (local, want) in [
            ("info1", vec!["info?", "info*", "in*fo*", "*fo*", "i*", "*"]),
            ("abcd", vec!["????", "*"]),
            ("x", vec!["*"]),
        ] {
            let found: Vec<_> = patterns.matching(local).map(|(p, _)| p).collect();
            assert_eq!(found, want, "{local}");
        }
    }
}
