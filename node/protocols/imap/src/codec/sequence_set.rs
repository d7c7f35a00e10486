//! Sequence sets as the client sends them, and sets of numbers stored as sorted ranges.

use posthouse_store::UidSet;

/// One end of a range (RFC 9051 `seq-number`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeqNumber {
    Number(u32),
    /// `*`, the largest number in use.
    Last,
}

/// RFC 9051 `sequence-set`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SequenceSet {
    /// The ranges as sent.
    Ranges(Vec<(SeqNumber, SeqNumber)>),
    /// `$`, the saved search result (RFC 5182).
    Saved,
}

impl SequenceSet {
    /// Returns the numbers in the set, substituting `last` for `*`. Returns `None` for `$`.
    pub fn resolve(&self, last: u32) -> Option<RangeSet> {
        let Self::Ranges(ranges) = self else { return None };
        let number = |n: SeqNumber| match n {
            SeqNumber::Number(n) => n,
            SeqNumber::Last => last,
        };
        let ranges = ranges.iter().map(|(a, b)| {
            let (a, b) = (number(*a), number(*b));
            (a.min(b), a.max(b))
        });
        Some(RangeSet::new(ranges.collect()))
    }
}

/// A set of numbers, stored as inclusive ranges in ascending order that neither overlap nor adjoin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeSet(Vec<(u32, u32)>);

impl From<UidSet> for RangeSet {
    fn from(set: UidSet) -> Self {
        Self::new(set.0)
    }
}

impl From<RangeSet> for UidSet {
    fn from(ranges: RangeSet) -> Self {
        Self(ranges.0)
    }
}

impl FromIterator<u32> for RangeSet {
    fn from_iter<I: IntoIterator<Item = u32>>(numbers: I) -> Self {
        let mut all = Vec::<(u32, u32)>::new();
        for number in numbers {
            match all.last_mut() {
                Some((_, last)) if last.checked_add(1) == Some(number) => *last = number,
                _ => all.push((number, number)),
            }
        }
        Self::new(all)
    }
}

impl RangeSet {
    /// Builds a set from ranges in any order.
    pub fn new(mut ranges: Vec<(u32, u32)>) -> Self {
        ranges.retain(|(first, last)| first <= last);
        if !ranges.windows(2).all(|w| matches!(w, [a, b] if a.1 < b.0 && b.0 - a.1 > 1)) {
            ranges.sort_unstable();
            let mut merged = Vec::<(u32, u32)>::with_capacity(ranges.len());
            for (first, last) in ranges {
                match merged.last_mut() {
                    Some(before) if first <= before.1.saturating_add(1) => {
                        before.1 = before.1.max(last);
                    }
                    _ => merged.push((first, last)),
                }
            }
            ranges = merged;
        }
        Self(ranges)
    }

    /// Returns the set that consists of one inclusive range.
    pub fn span(first: u32, last: u32) -> Self {
        Self::new(vec![(first, last)])
    }

    pub fn as_slice(&self) -> &[(u32, u32)] {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns how many numbers the set contains.
    pub fn count(&self) -> u64 {
        self.0.iter().map(|(first, last)| u64::from(last - first) + 1).sum()
    }

    /// Returns the smallest number.
    pub fn first(&self) -> Option<u32> {
        self.0.first().map(|range| range.0)
    }

    /// Returns the largest number.
    pub fn last(&self) -> Option<u32> {
        self.0.last().map(|range| range.1)
    }

    pub fn contains(&self, number: u32) -> bool {
        let at = self.0.partition_point(|range| range.1 < number);
        self.0.get(at).is_some_and(|range| range.0 <= number)
    }

    /// Iterates over the numbers in ascending order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = u32> + '_ {
        self.0.iter().flat_map(|(first, last)| *first..=*last)
    }

    pub fn intersect(&self, other: &Self) -> Self {
        let (mut a, mut b) = (self.0.iter().peekable(), other.0.iter().peekable());
        let mut both = Vec::new();
        while let (Some(x), Some(y)) = (a.peek(), b.peek()) {
            let (first, last) = (x.0.max(y.0), x.1.min(y.1));
            if first <= last {
                both.push((first, last));
            }
            if x.1 < y.1 {
                a.next()
            } else {
                b.next()
            };
        }
        Self(both)
    }

    pub fn union(&self, other: &Self) -> Self {
        Self::new(self.0.iter().chain(&other.0).copied().collect())
    }

    /// Returns the numbers that are in this set but not in `other`.
    pub fn subtract(&self, other: &Self) -> Self {
        let mut rest = Vec::new();
        let mut cuts = other.0.iter().peekable();
        for (first, last) in &self.0 {
            let mut from = *first;
            let mut done = false;
            while let Some(cut) = cuts.peek() {
                if cut.1 < from {
                    cuts.next();
                    continue;
                }
                if cut.0 > *last {
                    break;
                }
                if cut.0 > from {
                    rest.push((from, cut.0 - 1));
                }
                if cut.1 >= *last {
                    done = true;
                    break;
                }
                from = cut.1 + 1;
                cuts.next();
            }
            if !done {
                rest.push((from, *last));
            }
        }
        Self(rest)
    }

    /// Splits the set into chunks of at most `size` numbers, in ascending order.
    pub fn chunks(&self, size: u32) -> Vec<Self> {
        let mut chunks = Vec::new();
        let (mut chunk, mut capacity_left) = (Vec::new(), size.max(1));
        for (first, last) in &self.0 {
            let mut from = *first;
            loop {
                let to = (*last).min(from.saturating_add(capacity_left - 1));
                chunk.push((from, to));
                capacity_left -= to - from + 1;
                if capacity_left == 0 {
                    chunks.push(Self(std::mem::take(&mut chunk)));
                    capacity_left = size.max(1);
                }
                if to == *last {
                    break;
                }
                from = to + 1;
            }
        }
        if !chunk.is_empty() {
            chunks.push(Self(chunk));
        }
        chunks
    }
}

impl std::fmt::Display for RangeSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (at, (first, last)) in self.0.iter().enumerate() {
            let comma = if at > 0 { "," } else { "" };
            if first == last {
                write!(f, "{comma}{first}")?;
            } else {
                write!(f, "{comma}{first}:{last}")?;
            }
        }
        Ok(())
    }
}
