//! A trigram index for substring search over the names, addresses and telephone numbers of all
//! accounts. It consists of one buffer of folded text and a posting list for each byte trigram. The
//! shortest posting list of a needle determines the candidates. If even that list is long, or the
//! needle is shorter than three bytes, the whole buffer is scanned. 100,000 accounts take about 10
//! MB of text and as much again in lists.

use std::collections::HashMap;

use memchr::memmem;
use posthouse_telephone::number_key;

use crate::{
    AccountId, AccountKindView, AccountView,
    name::{search_form as normalise, telephone_form as normalise_phone},
};

/// The byte that overwrites removed text. It never occurs in UTF-8, so it never matches.
const TOMBSTONE: u8 = 0xFF;
/// The number of posting lists. Trigrams are hashed to 16 bits, so a list can contain false
/// positives.
const POSTING_LISTS: usize = 1 << 16;
/// A posting list is used only if it holds at most an eighth of all entries. Otherwise a full scan
/// is faster.
const SCAN_THRESHOLD_DIVISOR: usize = 8;
/// The second-shortest posting list is intersected with the shortest only if it is at most this
/// many times as long. Comparing a position takes a tenth of the time of checking an entry's text.
const MAX_INTERSECT_RATIO: u32 = 8;
/// The number of garbage bytes that is always tolerated before compaction.
const COMPACTION_SLACK: usize = 64 * 1024;

struct TextSpan {
    start: usize,
    end: usize,
    account: AccountId,
}

/// The text buffer, the span of each account within it, and the posting lists.
#[derive(Default)]
pub(crate) struct TrigramIndex {
    text: Vec<u8>,
    entries: Vec<TextSpan>,
    positions: HashMap<AccountId, usize>,
    lists: Vec<PostingList>,
    garbage: usize,
}

/// Ascending positions in [`TrigramIndex::entries`], delta-encoded as varints: seven bits per byte,
/// with the high bit set if more bytes follow.
#[derive(Default)]
struct PostingList {
    deltas: Vec<u8>,
    count: u32,
    last: u32,
}

impl PostingList {
    /// Appends a position, which must not be lower than the last one.
    fn add(&mut self, at: u32) {
        if self.count > 0 && at <= self.last {
            return;
        }
        let mut delta = at - self.last;
        while delta >= 0x80 {
            self.deltas.push(delta as u8 | 0x80);
            delta >>= 7;
        }
        self.deltas.push(delta as u8);
        (self.count, self.last) = (self.count + 1, at);
    }

    fn positions(&self) -> impl Iterator<Item = usize> {
        let (mut at, mut delta, mut shift) = (0_usize, 0_usize, 0);
        self.deltas.iter().filter_map(move |byte| {
            delta |= usize::from(byte & 0x7f) << shift;
            shift += 7;
            (byte & 0x80 == 0).then(|| {
                at += delta;
                (delta, shift) = (0, 0);
                at
            })
        })
    }
}

/// Returns the positions that occur in both lists.
fn intersect<'a>(
    list: &'a PostingList,
    other: &'a PostingList,
) -> impl Iterator<Item = usize> + 'a {
    let mut others = other.positions().peekable();
    list.positions().filter(move |at| {
        while others.next_if(|other| other < at).is_some() {}
        others.peek() == Some(at)
    })
}

/// Returns the index of a trigram's posting list.
fn trigram_hash(trigram: &[u8]) -> usize {
    let number = trigram.iter().fold(0_u32, |number, byte| number << 8 | u32::from(*byte));
    (number.wrapping_mul(0x9E37_79B1) >> 16) as usize
}

/// Adds the entry `at`, which must be the last so far, to the posting list of each trigram in
/// `text`.
fn index_trigrams(lists: &mut Vec<PostingList>, at: usize, text: &[u8]) {
    let Ok(at) = u32::try_from(at) else { return };
    lists.resize_with(POSTING_LISTS, PostingList::default);
    for trigram in text.windows(3).filter(|trigram| !trigram.contains(&b'\n')) {
        let Some(list) = lists.get_mut(trigram_hash(trigram)) else { continue };
        list.add(at);
    }
}

/// Returns the searchable text of an account in the domain `host`, with one field per line.
pub(crate) fn text(account: &AccountView<'_>, host: &str) -> String {
    let mut fields =
        vec![normalise(account.display_name), normalise(account.name), normalise(account.nickname)];
    fields.extend(account.addresses().map(normalise));
    if matches!(account.kind, AccountKindView::Group(_)) {
        fields.push(format!("{}@{host}", normalise(account.name)));
    }
    let person = account.person();
    fields.extend([normalise(person.given_name), normalise(person.surname)]);
    for (_, number) in account.numbers() {
        let mut forms = vec![normalise(number), normalise_phone(number), number_key(number)];
        forms.dedup();
        fields.append(&mut forms);
    }
    fields.retain(|field| !field.is_empty());
    fields.join("\n")
}

impl TrigramIndex {
    /// Adds or replaces an account's text.
    pub(crate) fn put(&mut self, account: AccountId, text: &str) {
        self.remove(account);
        let start = self.text.len();
        self.text.extend_from_slice(text.as_bytes());
        self.text.push(b'\n');
        index_trigrams(&mut self.lists, self.entries.len(), text.as_bytes());
        self.positions.insert(account, self.entries.len());
        self.entries.push(TextSpan { start, end: self.text.len(), account });
    }

    /// Removes an account's text if it is present.
    pub(crate) fn remove(&mut self, account: AccountId) {
        let Some(entry) = self.positions.remove(&account).and_then(|at| self.entries.get(at))
        else {
            return;
        };
        if let Some(text) = self.text.get_mut(entry.start..entry.end) {
            text.fill(TOMBSTONE);
        }
        self.garbage += entry.end - entry.start;
        if self.garbage > COMPACTION_SLACK + self.text.len() / 2 {
            self.compact();
        }
    }

    fn compact(&mut self) {
        let mut text = Vec::with_capacity(self.text.len() - self.garbage);
        let mut entries = Vec::with_capacity(self.positions.len());
        self.lists.clear();
        for (at, entry) in self.entries.iter().enumerate() {
            let alive = self.positions.get(&entry.account) == Some(&at);
            let Some(old) = self.text.get(entry.start..entry.end).filter(|_| alive) else {
                continue;
            };
            let start = text.len();
            text.extend_from_slice(old);
            index_trigrams(&mut self.lists, entries.len(), old);
            entries.push(TextSpan { start, end: text.len(), account: entry.account });
        }
        self.positions = entries.iter().enumerate().map(|(at, e)| (e.account, at)).collect();
        (self.text, self.entries, self.garbage) = (text, entries, 0);
    }

    /// Returns the accounts whose text contains one of `needles`, without duplicates, and whether
    /// the result is complete. The search for each needle stops after `limit` matches. An empty
    /// needle matches every account.
    pub(crate) fn search(&self, needles: &[String], limit: usize) -> (Vec<AccountId>, bool) {
        let mut found: Vec<usize> = Vec::new();
        let mut all = true;
        for text in needles {
            let needle = normalise(text);
            if needle.is_empty() {
                return (self.positions.keys().copied().collect(), true);
            }
            all &= self.search_one(&needle, limit, &mut found);
        }
        found.sort_unstable();
        found.dedup();
        let accounts = found.into_iter().filter_map(|at| self.entries.get(at)).map(|e| e.account);
        (accounts.collect(), all)
    }

    /// Returns an upper bound on the number of entries that a search for `needles` examines.
    pub(crate) fn search_cost(&self, needles: &[String]) -> usize {
        let cost = |text: &String| {
            self.shortest_lists(&normalise(text))
                .map_or(self.entries.len(), |(list, _)| list.count as usize)
        };
        needles.iter().map(cost).sum()
    }

    /// Searches for one needle, and returns whether the search was exhaustive.
    fn search_one(&self, needle: &str, limit: usize, found: &mut Vec<usize>) -> bool {
        let finder = memmem::Finder::new(needle);
        match self.shortest_lists(needle) {
            Some((list, None)) => self.verify_candidates(list.positions(), &finder, limit, found),
            Some((list, Some(next))) => {
                self.verify_candidates(intersect(list, next), &finder, limit, found)
            }
            None => self.scan_all(&finder, limit, found),
        }
    }

    /// Returns the needle's shortest posting list, and the second shortest unless reading it costs
    /// more than it saves. Returns `None` if a full scan is faster.
    fn shortest_lists(&self, needle: &str) -> Option<(&PostingList, Option<&PostingList>)> {
        let trigrams = needle.as_bytes().windows(3);
        let mut lists: Vec<&PostingList> =
            trigrams.filter_map(|trigram| self.lists.get(trigram_hash(trigram))).collect();
        lists.sort_unstable_by_key(|list| list.count);
        let first = *lists
            .first()
            .filter(|l| l.count as usize <= self.entries.len() / SCAN_THRESHOLD_DIVISOR)?;
        let next = lists.get(1).filter(|next| next.count / MAX_INTERSECT_RATIO <= first.count);
        Some((first, next.copied()))
    }

    fn verify_candidates(
        &self,
        positions: impl Iterator<Item = usize>,
        finder: &memmem::Finder<'_>,
        limit: usize,
        found: &mut Vec<usize>,
    ) -> bool {
        let mut hits = 0;
        for at in positions {
            let text = self.entries.get(at).and_then(|entry| self.text.get(entry.start..entry.end));
            if text.is_none_or(|text| finder.find(text).is_none()) {
                continue;
            }
            if hits >= limit {
                return false;
            }
            found.push(at);
            hits += 1;
        }
        true
    }

    fn scan_all(&self, finder: &memmem::Finder<'_>, limit: usize, found: &mut Vec<usize>) -> bool {
        let (mut from, mut after, mut hits) = (0, 0, 0);
        while let Some(at) = self.text.get(from..).and_then(|rest| finder.find(rest)) {
            if hits >= limit {
                return false;
            }
            let at = from + at;
            let rest = self.entries.get(after..).unwrap_or_default();
            let entry = after + entries_before(rest, at);
            let Some(end) = self.entries.get(entry).map(|e| e.end) else { return true };
            found.push(entry);
            (from, after, hits) = (end, entry + 1, hits + 1);
        }
        true
    }
}

/// Returns the number of entries that end at or before `at`. It uses exponential search, because
/// the next match is close when many entries match.
fn entries_before(entries: &[TextSpan], at: usize) -> usize {
    let mut bound = 1;
    while entries.get(bound).is_some_and(|e| e.end <= at) {
        bound *= 2;
    }
    let start = bound / 2;
    let near = entries.get(start..entries.len().min(bound + 1)).unwrap_or_default();
    start + near.partition_point(|e| e.end <= at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn posting_list_yields_each_position_once() {
        let mut list = PostingList::default();
        let positions = [0, 0, 1, 127, 128, 300, 300, 16_511, 5_000_000];
        positions.iter().for_each(|at| list.add(*at));
        let found: Vec<_> = list.positions().collect();
        assert_eq!(found, [0, 1, 127, 128, 300, 16_511, 5_000_000]);
        assert_eq!(list.count as usize, found.len());
    }

    #[test]
    fn intersection_yields_common_positions() {
        let list = |positions: &[u32]| {
            let mut list = PostingList::default();
            positions.iter().for_each(|at| list.add(*at));
            list
        };
        for (a, b, both) in [
            (&[][..], &[1][..], &[][..]),
            (&[1, 2, 3], &[], &[]),
            (&[0, 5, 9], &[0, 1, 5, 8, 300], &[0, 5]),
            (&[7, 300, 301], &[300, 301, 302], &[300, 301]),
        ] {
            assert_eq!(intersect(&list(a), &list(b)).collect::<Vec<_>>(), both, "{a:?} {b:?}");
        }
    }
}
