//! A trigram index for substring search over the names, addresses and telephone numbers of all
//! accounts. It consists of one buffer of folded text and a posting list for each byte trigram. The
//! shortest posting list of a needle determines the candidates. If even that list is long, or the
//! needle is shorter than three bytes, the whole buffer is scanned. 100,000 accounts take about 10
//! MB of text and as much again in lists.

use std::collections::HashMap;

use memchr::memmem;

use crate::{
    AccountId, AccountView, KindView,
    name::{search_form as normal, telephone_form as telephone},
};

/// The byte that overwrites removed text. It never occurs in UTF-8, so it never matches.
const GONE: u8 = 0xFF;
/// The number of posting lists. Trigrams are hashed to 16 bits, so a list can contain false
/// positives.
const LISTS: usize = 1 << 16;
/// A full scan is faster than a posting list that holds more than one in this many entries.
const DENSE: usize = 8;
/// The maximum length of the second list relative to the first. Comparing positions takes a tenth
/// of the time of checking a text.
const LONGER: u32 = 8;
/// The number of garbage bytes that is always tolerated before compaction.
const SLACK: usize = 64 * 1024;

struct Entry {
    start: usize,
    end: usize,
    account: AccountId,
}

/// The text buffer, the span of each account within it, and the posting lists.
#[derive(Default)]
pub(crate) struct Arena {
    text: Vec<u8>,
    entries: Vec<Entry>,
    places: HashMap<AccountId, usize>,
    lists: Vec<List>,
    gone: usize,
}

/// Ascending positions in [`TrigramIndex::entries`], delta-encoded as varints: seven bits per byte,
/// with the high bit set if more bytes follow.
#[derive(Default)]
struct List {
    steps: Vec<u8>,
    count: u32,
    last: u32,
}

impl List {
    /// Appends a position, which must not be lower than the last one.
    fn add(&mut self, at: u32) {
        if self.count > 0 && at <= self.last {
            return;
        }
        let mut step = at - self.last;
        while step >= 0x80 {
            self.steps.push(step as u8 | 0x80);
            step >>= 7;
        }
        self.steps.push(step as u8);
        (self.count, self.last) = (self.count + 1, at);
    }

    fn positions(&self) -> impl Iterator<Item = usize> {
        let (mut at, mut step, mut shift) = (0_usize, 0_usize, 0);
        self.steps.iter().filter_map(move |byte| {
            step |= usize::from(byte & 0x7f) << shift;
            shift += 7;
            (byte & 0x80 == 0).then(|| {
                at += step;
                (step, shift) = (0, 0);
                at
            })
        })
    }
}

/// Returns the positions that occur in both lists.
fn common<'a>(list: &'a List, other: &'a List) -> impl Iterator<Item = usize> + 'a {
    let mut others = other.positions().peekable();
    list.positions().filter(move |at| {
        while others.next_if(|other| other < at).is_some() {}
        others.peek() == Some(at)
    })
}

/// Returns the index of a trigram's posting list.
fn list_of(gram: &[u8]) -> usize {
    let number = gram.iter().fold(0_u32, |number, byte| number << 8 | u32::from(*byte));
    (number.wrapping_mul(0x9E37_79B1) >> 16) as usize
}

/// Adds the entry `at`, which must be the last so far, to the posting list of each trigram in
/// `text`.
fn note(lists: &mut Vec<List>, at: usize, text: &[u8]) {
    let Ok(at) = u32::try_from(at) else { return };
    lists.resize_with(LISTS, List::default);
    for gram in text.windows(3).filter(|gram| !gram.contains(&b'\n')) {
        let Some(list) = lists.get_mut(list_of(gram)) else { continue };
        list.add(at);
    }
}

/// Returns the searchable text of an account in the domain `host`, with one field per line.
pub(crate) fn text(account: &AccountView<'_>, host: &str) -> String {
    let mut fields =
        vec![normal(account.display_name), normal(account.name), normal(account.nickname)];
    fields.extend(account.addresses().map(normal));
    if matches!(account.kind, KindView::Group(_)) {
        fields.push(format!("{}@{host}", normal(account.name)));
    }
    let person = account.person();
    fields.extend([normal(person.given_name), normal(person.surname)]);
    for number in [person.phone, person.mobile, person.fax, person.home_phone] {
        let stripped = telephone(number);
        let plain = normal(number);
        fields.extend((plain != stripped).then_some(plain));
        fields.push(stripped);
    }
    fields.retain(|field| !field.is_empty());
    fields.join("\n")
}

impl Arena {
    /// Adds or replaces an account's text.
    pub(crate) fn put(&mut self, account: AccountId, text: &str) {
        self.remove(account);
        let start = self.text.len();
        self.text.extend_from_slice(text.as_bytes());
        self.text.push(b'\n');
        note(&mut self.lists, self.entries.len(), text.as_bytes());
        self.places.insert(account, self.entries.len());
        self.entries.push(Entry { start, end: self.text.len(), account });
    }

    /// Removes an account's text if it is present.
    pub(crate) fn remove(&mut self, account: AccountId) {
        let Some(entry) = self.places.remove(&account).and_then(|at| self.entries.get(at)) else {
            return;
        };
        if let Some(text) = self.text.get_mut(entry.start..entry.end) {
            text.fill(GONE);
        }
        self.gone += entry.end - entry.start;
        if self.gone > SLACK + self.text.len() / 2 {
            self.compact();
        }
    }

    fn compact(&mut self) {
        let mut text = Vec::with_capacity(self.text.len() - self.gone);
        let mut entries = Vec::with_capacity(self.places.len());
        self.lists.clear();
        for (at, entry) in self.entries.iter().enumerate() {
            let alive = self.places.get(&entry.account) == Some(&at);
            let Some(old) = self.text.get(entry.start..entry.end).filter(|_| alive) else {
                continue;
            };
            let start = text.len();
            text.extend_from_slice(old);
            note(&mut self.lists, entries.len(), old);
            entries.push(Entry { start, end: text.len(), account: entry.account });
        }
        self.places = entries.iter().enumerate().map(|(at, e)| (e.account, at)).collect();
        (self.text, self.entries, self.gone) = (text, entries, 0);
    }

    /// Returns the accounts whose text contains one of `needles`, without duplicates, and whether
    /// the result is complete. The search for each needle stops after `limit` matches. An empty
    /// needle matches every account.
    pub(crate) fn search(&self, any: &[String], limit: usize) -> (Vec<AccountId>, bool) {
        let mut found: Vec<usize> = Vec::new();
        let mut all = true;
        for text in any {
            let needle = normal(text);
            if needle.is_empty() {
                return (self.places.keys().copied().collect(), true);
            }
            all &= self.scan(&needle, limit, &mut found);
        }
        found.sort_unstable();
        found.dedup();
        let accounts = found.into_iter().filter_map(|at| self.entries.get(at)).map(|e| e.account);
        (accounts.collect(), all)
    }

    /// Returns an upper bound on the number of entries that a search for `needles` examines.
    pub(crate) fn effort(&self, any: &[String]) -> usize {
        let of_one = |text: &String| {
            self.rarest(&normal(text)).map_or(self.entries.len(), |(list, _)| list.count as usize)
        };
        any.iter().map(of_one).sum()
    }

    /// Searches for one needle, and returns whether the search was exhaustive.
    fn scan(&self, needle: &str, limit: usize, found: &mut Vec<usize>) -> bool {
        let finder = memmem::Finder::new(needle);
        match self.rarest(needle) {
            Some((list, None)) => self.look_at(list.positions(), &finder, limit, found),
            Some((list, Some(next))) => self.look_at(common(list, next), &finder, limit, found),
            None => self.scan_all(&finder, limit, found),
        }
    }

    /// Returns the needle's shortest posting list, and the second shortest unless reading it costs
    /// more than it saves. Returns `None` if a full scan is faster.
    fn rarest(&self, needle: &str) -> Option<(&List, Option<&List>)> {
        let grams = needle.as_bytes().windows(3);
        let mut lists: Vec<&List> =
            grams.filter_map(|gram| self.lists.get(list_of(gram))).collect();
        lists.sort_unstable_by_key(|list| list.count);
        let first = *lists.first().filter(|l| l.count as usize <= self.entries.len() / DENSE)?;
        let next = lists.get(1).filter(|next| next.count / LONGER <= first.count);
        Some((first, next.copied()))
    }

    fn look_at(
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
            let entry = after + distance(rest, at);
            let Some(end) = self.entries.get(entry).map(|e| e.end) else { return true };
            found.push(entry);
            (from, after, hits) = (end, entry + 1, hits + 1);
        }
        true
    }
}

/// Returns the number of entries that end at or before `at`. It uses exponential search, because
/// the next match is close when many entries match.
fn distance(entries: &[Entry], at: usize) -> usize {
    let mut reach = 1;
    while entries.get(reach).is_some_and(|e| e.end <= at) {
        reach *= 2;
    }
    let start = reach / 2;
    let near = entries.get(start..entries.len().min(reach + 1)).unwrap_or_default();
    start + near.partition_point(|e| e.end <= at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_gives_back_each_position_once() {
        let mut list = List::default();
        let positions = [0, 0, 1, 127, 128, 300, 300, 16_511, 5_000_000];
        positions.iter().for_each(|at| list.add(*at));
        let found: Vec<_> = list.positions().collect();
        assert_eq!(found, [0, 1, 127, 128, 300, 16_511, 5_000_000]);
        assert_eq!(list.count as usize, found.len());
    }

    #[test]
    fn two_lists_have_in_common_what_is_on_both() {
        let list = |positions: &[u32]| {
            let mut list = List::default();
            positions.iter().for_each(|at| list.add(*at));
            list
        };
        for (a, b, both) in [
            (&[][..], &[1][..], &[][..]),
            (&[1, 2, 3], &[], &[]),
            (&[0, 5, 9], &[0, 1, 5, 8, 300], &[0, 5]),
            (&[7, 300, 301], &[300, 301, 302], &[300, 301]),
        ] {
            assert_eq!(common(&list(a), &list(b)).collect::<Vec<_>>(), both, "{a:?} {b:?}");
        }
    }
}
