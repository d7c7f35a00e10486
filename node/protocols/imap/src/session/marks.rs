//! The fast path for a FETCH of flags only, which clients send for whole folders. Responses are
//! written directly from the store's in-memory data.

use posthouse_store::{Flags, MarkedItem, Request, Response};

use super::{Fail, Out, Port, Session, Wire, view::Numbering};
use crate::codec::{FetchItem, Ranges, Writer};

/// Returns whether all requested data items are available without a database read.
pub(super) fn are_enough(items: &[FetchItem]) -> bool {
    items.iter().all(|item| matches!(item, FetchItem::Uid | FetchItem::Flags | FetchItem::ModSeq))
}

/// The most recently encoded flag list. Adjacent messages usually have the same flags.
#[derive(Default)]
struct Written {
    of: Option<(u8, u32)>,
    text: Writer,
}

impl Written {
    fn text(&mut self, mark: &MarkedItem, words: &[Vec<String>]) -> &[u8] {
        let of = Some((mark.system, mark.words));
        if self.of != of {
            let keywords = words.get(mark.words as usize).cloned().unwrap_or_default();
            self.text.clear();
            self.text.flags(&Flags { system: mark.system, keywords });
            self.of = of;
        }
        self.text.as_bytes()
    }
}

impl<P: Port> Session<P> {
    /// Sends the flags, UIDs and modseqs of these messages.
    pub(super) async fn fetch_marks<W: Wire>(
        &mut self,
        items: &[FetchItem],
        mut uids: Ranges,
        out: &mut Out<W>,
    ) -> Result<(), Fail> {
        let (mailbox, folder) = self.place()?;
        let mut written = Written::default();
        while !uids.is_empty() {
            let request = Request::Marks { mailbox, folder, uids: uids.clone().into() };
            let (marks, words, more) = match self.ask(request).await? {
                Response::Marks { marks, words, more } => (marks, words, more),
                // An older node responds with full items.
                Response::Items { items, more } => {
                    let (marks, words) = from_items(items);
                    (marks, words.into(), more)
                }
                _ => return Err(Fail::unexpected()),
            };
            let numbering = self.number().await?;
            for mark in &marks {
                write(items, mark, &words, numbering, &mut written, &mut out.writer);
                out.flush_full().await?;
            }
            let next = marks.last().filter(|_| more).and_then(|mark| mark.uid.checked_add(1));
            uids =
                next.map(|next| uids.intersect(&Ranges::span(next, u32::MAX))).unwrap_or_default();
        }
        Ok(())
    }
}

fn from_items(items: Vec<posthouse_store::Item>) -> (Vec<MarkedItem>, Vec<Vec<String>>) {
    let marks = items.iter().enumerate().map(|(at, item)| MarkedItem {
        uid: item.uid,
        words: at as u32,
        modseq: item.modseq,
        system: item.flags.system,
    });
    (marks.collect(), items.iter().map(|item| item.flags.keywords.clone()).collect())
}

fn write(
    items: &[FetchItem],
    mark: &MarkedItem,
    words: &[Vec<String>],
    numbering: &Numbering,
    written: &mut Written,
    w: &mut Writer,
) {
    let Some(seq) = numbering.seq(mark.uid) else { return };
    w.bytes(b"* ").number(seq).bytes(b" FETCH (");
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            w.bytes(b" ");
        }
        match item {
            FetchItem::Uid => w.bytes(b"UID ").number(mark.uid),
            FetchItem::ModSeq => w.text(format_args!("MODSEQ ({})", mark.modseq)),
            _ => w.bytes(b"FLAGS ").bytes(written.text(mark, words)),
        };
    }
    w.bytes(b")\r\n");
}
