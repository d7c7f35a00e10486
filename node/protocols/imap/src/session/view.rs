//! The client's view of the selected folder, including the mapping between sequence numbers and
//! UIDs.

use std::collections::HashSet;

use posthouse_store::{Folder, MailboxId, ModSeq, Uid};

use crate::codec::RangeSet;

/// Maps between sequence numbers and UIDs. It stores the UIDs as ranges, each with the count of
/// preceding UIDs, so that both directions use binary search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SequenceMap {
    uids: RangeSet,
    before: Vec<u32>,
}

impl SequenceMap {
    pub(crate) fn new(uids: RangeSet) -> Self {
        let mut count = 0u32;
        let before = uids.as_slice().iter().map(|(first, last)| {
            let before = count;
            count = count.saturating_add(last - first).saturating_add(1);
            before
        });
        Self { before: before.collect(), uids }
    }

    pub(crate) fn uids(&self) -> &RangeSet {
        &self.uids
    }

    pub(crate) fn len(&self) -> u32 {
        match (self.uids.as_slice().last(), self.before.last()) {
            (Some((first, last)), Some(before)) => before + (last - first) + 1,
            _ => 0,
        }
    }

    /// Returns the sequence number of a UID.
    pub(crate) fn seq(&self, uid: Uid) -> Option<u32> {
        let at = self.uids.as_slice().partition_point(|range| range.1 < uid);
        let (first, _) = self.uids.as_slice().get(at).filter(|range| range.0 <= uid)?;
        Some(self.before.get(at)? + (uid - first) + 1)
    }

    /// Returns the UID of a sequence number.
    #[cfg(test)]
    pub(crate) fn uid(&self, seq: u32) -> Option<Uid> {
        self.uids_of(&RangeSet::span(seq, seq)).first()
    }

    /// Returns the UIDs of these sequence numbers, ignoring numbers beyond the last message.
    pub(crate) fn uids_of(&self, seqs: &RangeSet) -> RangeSet {
        let mut found = Vec::new();
        for (first, last) in seqs.as_slice() {
            let mut at = self.before.partition_point(|before| *before < *first).saturating_sub(1);
            while let (Some(range), Some(before)) =
                (self.uids.as_slice().get(at), self.before.get(at))
            {
                // The range covers the sequence numbers
                // `before + 1 ..= before + (range.1 - range.0) + 1`.
                if before + 1 > *last {
                    break;
                }
                let from = range.0.saturating_add(first.saturating_sub(before + 1));
                let to = range.1.min(range.0.saturating_add(*last - (before + 1)));
                if from <= to {
                    found.push((from, to));
                }
                at += 1;
            }
        }
        RangeSet::new(found)
    }

    /// Returns the sequence numbers of these UIDs, ignoring unknown UIDs.
    pub(crate) fn seqs_of(&self, uids: &RangeSet) -> RangeSet {
        let both = self.uids.intersect(uids);
        let seqs = both.as_slice().iter().filter_map(|(first, last)| {
            let seq = self.seq(*first)?;
            Some((seq, seq + (last - first)))
        });
        RangeSet::new(seqs.collect())
    }

    /// Removes UIDs and returns their sequence numbers in descending order, so that each number is
    /// still valid when its EXPUNGE response is sent.
    pub(crate) fn remove(&mut self, uids: &RangeSet) -> Vec<u32> {
        let expunged: Vec<u32> = self.seqs_of(uids).iter().rev().collect();
        if !expunged.is_empty() {
            *self = Self::new(self.uids.subtract(uids));
        }
        expunged
    }

    pub(crate) fn add(&mut self, uids: &RangeSet) {
        *self = Self::new(self.uids.union(uids));
    }
}

/// The selected folder as the client knows it.
#[derive(Clone, Debug)]
pub(crate) struct FolderView {
    /// The mailbox that contains the folder.
    pub(crate) mailbox: MailboxId,
    /// The folder as it was in the store when it was selected.
    pub(crate) folder: Folder,
    pub(crate) read_only: bool,
    /// Whether private messages were hidden when the folder was selected.
    pub(crate) hides_private: bool,
    /// All changes up to this modseq have been reported.
    pub(crate) modseq: ModSeq,
    /// The lowest UID that has not been reported.
    pub(crate) uid_next: Uid,
    /// The number of messages that the client knows.
    pub(crate) exists: u32,
    /// The mapping between sequence numbers and UIDs. It is loaded on first use, so that SELECT
    /// reads no items.
    pub(crate) seq_map: Option<SequenceMap>,
    /// The modseqs of the changes that this session made and has already reported.
    pub(crate) own_modseqs: HashSet<ModSeq>,
    /// The saved search result, which commands refer to as `$` (RFC 5182).
    pub(crate) saved_search: RangeSet,
    /// Whether the folder may have unreported changes.
    pub(crate) dirty: bool,
    /// The keywords that have been reported to the client.
    pub(crate) keywords: Vec<String>,
}

impl FolderView {
    pub(crate) fn new(
        mailbox: MailboxId,
        folder: Folder,
        keywords: Vec<String>,
        read_only: bool,
    ) -> Self {
        Self {
            mailbox,
            read_only,
            hides_private: false,
            keywords,
            modseq: folder.highest_modseq,
            uid_next: folder.uid_next,
            exists: folder.exists,
            seq_map: None,
            own_modseqs: HashSet::new(),
            saved_search: RangeSet::default(),
            // The first check for changes is always made, because the folder may have changed after
            // its counters were read and before the session subscribed to change notifications.
            dirty: true,
            folder,
        }
    }

    /// Starts from the UIDs that are not private, as of `modseq`. [`Self::init_seq_map`] cannot be
    /// used later, because the expunged UIDs include private ones.
    pub(crate) fn restrict_to(&mut self, visible: RangeSet, modseq: ModSeq) {
        self.hides_private = true;
        self.modseq = modseq;
        self.uid_next = self.uid_next.max(visible.last().unwrap_or(0).saturating_add(1));
        let seq_map = SequenceMap::new(visible);
        self.exists = seq_map.len();
        self.seq_map = Some(seq_map);
    }

    /// Builds the sequence map from the folder's current UIDs, by excluding the messages that have
    /// not been reported yet and adding those whose expunge has not been reported yet. Returns
    /// whether the resulting count matches the last EXISTS response.
    pub(crate) fn init_seq_map(&mut self, current_uids: RangeSet, vanished: &RangeSet) -> bool {
        let known_uids = match self.uid_next.checked_sub(1) {
            None | Some(0) => RangeSet::default(),
            Some(last) => current_uids.union(vanished).intersect(&RangeSet::span(1, last)),
        };
        let seq_map = SequenceMap::new(known_uids);
        let count_matches = seq_map.len() == self.exists;
        self.seq_map = Some(seq_map);
        count_matches
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Op {
        Append(u32),
        Gap(u32),
        Remove(Vec<u32>),
    }

    fn op() -> impl Strategy<Value = Op> {
        prop_oneof![
            (1u32..6).prop_map(Op::Append),
            (1u32..4).prop_map(Op::Gap),
            prop::collection::vec(1u32..80, 0..8).prop_map(Op::Remove),
        ]
    }

    proptest! {
        #[test]
        fn sequence_map_matches_a_plain_list_of_uids(ops in prop::collection::vec(op(), 0..40)) {
            let (mut naive, mut next) = (Vec::<u32>::new(), 1u32);
            let mut seq_map = SequenceMap::default();
            for op in ops {
                match op {
                    Op::Gap(by) => next += by,
                    Op::Append(count) => {
                        naive.extend(next..next + count);
                        seq_map.add(&RangeSet::span(next, next + count - 1));
                        next += count;
                    }
                    Op::Remove(uids) => {
                        // A client that applies the EXPUNGE responses in order ends up with the
                        // same list.
                        let mut client = naive.clone();
                        for seq in seq_map.remove(&uids.iter().copied().collect()) {
                            client.remove(seq as usize - 1);
                        }
                        naive.retain(|uid| !uids.contains(uid));
                        prop_assert_eq!(&client, &naive);
                    }
                }
                prop_assert_eq!(seq_map.len() as usize, naive.len());
                for (at, uid) in naive.iter().enumerate() {
                    prop_assert_eq!(seq_map.seq(*uid), Some(at as u32 + 1));
                    prop_assert_eq!(seq_map.uid(at as u32 + 1), Some(*uid));
                }
                prop_assert_eq!(seq_map.uid(0), None);
                prop_assert_eq!(seq_map.uid(naive.len() as u32 + 1), None);
                let seqs = RangeSet::new(vec![(2, 5), (9, u32::MAX)]);
                let expected: Vec<u32> = naive.iter().enumerate()
                    .filter(|(at, _)| seqs.contains(*at as u32 + 1)).map(|(_, uid)| *uid).collect();
                prop_assert_eq!(seq_map.uids_of(&seqs).iter().collect::<Vec<_>>(), expected);
            }
        }

        #[test]
        fn range_set_operations_match_btree_set(a in prop::collection::btree_set(1u32..60, 0..40),
                           b in prop::collection::btree_set(1u32..60, 0..40), size in 1u32..9) {
            let (x, y): (RangeSet, RangeSet) = (a.iter().copied().collect(), b.iter().copied().collect());
            let list = |r: &RangeSet| r.iter().collect::<Vec<_>>();
            prop_assert_eq!(list(&x.union(&y)), a.union(&b).copied().collect::<Vec<_>>());
            prop_assert_eq!(list(&x.intersect(&y)), a.intersection(&b).copied().collect::<Vec<_>>());
            prop_assert_eq!(list(&x.subtract(&y)), a.difference(&b).copied().collect::<Vec<_>>());
            let pieces = x.chunks(size);
            prop_assert!(pieces.iter().all(|piece| piece.count() <= u64::from(size)));
            prop_assert_eq!(pieces.iter().flat_map(|p| p.iter().collect::<Vec<_>>()).collect::<Vec<_>>(), list(&x));
            prop_assert_eq!(x.count() as usize, a.len());
        }
    }

    #[test]
    fn expunging_half_of_a_million_messages_is_fast() {
        let started = cpu_time::ThreadTime::now();
        let mut seq_map = SequenceMap::new(RangeSet::span(1, 1_000_000));
        let odd: RangeSet = (1..=1_000_000).step_by(2).collect();
        assert_eq!(seq_map.remove(&odd).len(), 500_000);
        assert_eq!(seq_map.seq(1_000_000), Some(500_000));
        assert!(started.elapsed().as_secs() < 5, "{:?}", started.elapsed());
    }
}
