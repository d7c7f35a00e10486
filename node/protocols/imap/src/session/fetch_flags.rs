//! The fast path for a FETCH of flags only, which clients send for whole folders. Responses are
//! written directly from the store's in-memory data.

use posthouse_store::{Flags, FlagsPage, ItemFlags};

use super::{
    CommandError, ImapSession, ResponseOutput, ResponseStream, SessionBackend, view::SequenceMap,
};
use crate::codec::{FetchItem, RangeSet, ResponseWriter};

/// Returns whether all requested data items are available without a database read.
pub(super) fn is_flags_only(items: &[FetchItem]) -> bool {
    items.iter().all(|item| matches!(item, FetchItem::Uid | FetchItem::Flags | FetchItem::ModSeq))
}

/// The most recently encoded flag list, which is reused because adjacent messages usually have the
/// same flags.
#[derive(Default)]
struct EncodedFlagsCache {
    key: Option<(u8, u32)>,
    encoded: ResponseWriter,
}

impl EncodedFlagsCache {
    fn encoded(&mut self, entry: &ItemFlags, keyword_sets: &[Vec<String>]) -> &[u8] {
        let key = Some((entry.system, entry.keyword_set));
        if self.key != key {
            let keywords =
                keyword_sets.get(entry.keyword_set as usize).cloned().unwrap_or_default();
            self.encoded.clear();
            self.encoded.flags(&Flags { system: entry.system, keywords });
            self.key = key;
        }
        self.encoded.as_bytes()
    }
}

impl<P: SessionBackend> ImapSession<P> {
    /// Sends the flags, UIDs and modseqs of these messages.
    pub(super) async fn fetch_flags_only<W: ResponseStream>(
        &mut self,
        items: &[FetchItem],
        mut uids: RangeSet,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        let (mailbox, folder) = self.require_selected()?;
        let mut cache = EncodedFlagsCache::default();
        while !uids.is_empty() {
            let FlagsPage { items: entries, keyword_sets, more } =
                self.client(mailbox).flags_page(folder, uids.clone().into()).await?;
            let seq_map = self.load_seq_map().await?;
            for entry in &entries {
                write_fetch_response(
                    items,
                    entry,
                    &keyword_sets,
                    seq_map,
                    &mut cache,
                    &mut out.writer,
                );
                out.flush_if_full().await?;
            }
            let next = entries.last().filter(|_| more).and_then(|entry| entry.uid.checked_add(1));
            uids = next
                .map(|next| uids.intersect(&RangeSet::span(next, u32::MAX)))
                .unwrap_or_default();
        }
        Ok(())
    }
}

fn write_fetch_response(
    items: &[FetchItem],
    entry: &ItemFlags,
    keyword_sets: &[Vec<String>],
    seq_map: &SequenceMap,
    cache: &mut EncodedFlagsCache,
    w: &mut ResponseWriter,
) {
    let Some(seq) = seq_map.seq(entry.uid) else { return };
    w.bytes(b"* ").number(seq).bytes(b" FETCH (");
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            w.bytes(b" ");
        }
        match item {
            FetchItem::Uid => w.bytes(b"UID ").number(entry.uid),
            FetchItem::ModSeq => w.text(format_args!("MODSEQ ({})", entry.modseq)),
            _ => w.bytes(b"FLAGS ").bytes(cache.encoded(entry, keyword_sets)),
        };
    }
    w.bytes(b")\r\n");
}
