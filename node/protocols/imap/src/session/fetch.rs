//! The FETCH command.

use std::fmt::Write as _;

use bytes::Bytes;
use futures_util::StreamExt as _;
use posthouse_mailbox::FlagUpdate;
use posthouse_memory::{in_request, take_share};
use posthouse_store::{FlagChange, Flags, Item, ItemParts, MessageStructure};

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend,
    fetch_content::Content,
    fetch_flags,
    fetch_values::{BodyValue, as_section, body_values, is_binary},
};
use crate::codec::{
    FetchArgs, FetchItem, PartialRange, RangeSet, Section, SectionText, SequenceSet, bodystructure,
    date,
};

/// The number of items that are loaded in one batch when their MIME structure is not needed.
const BATCH_SIZE: u32 = 500;
const BATCH_SIZE_WITH_STRUCTURE: u32 = 200;

struct FetchPlan {
    items: Vec<FetchItem>,
    parts: ItemParts,
    content: Content,
    sets_seen: bool,
    changed_since: u64,
}

fn plan_fetch(uid: bool, condstore: bool, fetch: FetchArgs) -> FetchPlan {
    let mut items = fetch.items;
    if uid && !items.contains(&FetchItem::Uid) {
        items.insert(0, FetchItem::Uid);
    }
    if (fetch.changed_since.is_some() || (condstore && items.contains(&FetchItem::Flags)))
        && !items.contains(&FetchItem::ModSeq)
    {
        items.push(FetchItem::ModSeq);
    }
    let structure = items.iter().any(|item| match item {
        FetchItem::Envelope | FetchItem::Body | FetchItem::BodyStructure => true,
        FetchItem::Section { section, .. } => !section.part.is_empty(),
        FetchItem::Binary { part, .. } | FetchItem::BinarySize { part } => !part.is_empty(),
        _ => false,
    });
    let needs_body = items.iter().any(|item| as_section(item).is_some() || is_binary(item));
    let is_header = |(section, _): (Section, _)| {
        section.part.is_empty()
            && matches!(section.text, SectionText::Header | SectionText::HeaderFields { .. })
    };
    let is_header_only =
        !items.iter().any(is_binary) && items.iter().filter_map(as_section).all(is_header);
    let content = match (needs_body, is_header_only) {
        (false, _) => Content::Nothing,
        (true, true) => Content::Header,
        (true, false) => Content::Whole,
    };
    let sets_seen = items.iter().any(|item| match item {
        FetchItem::Section { peek, .. } | FetchItem::Binary { peek, .. } => !peek,
        FetchItem::Rfc822 | FetchItem::Rfc822Text => true,
        _ => false,
    });
    let parts = ItemParts { structure };
    FetchPlan { items, parts, content, sets_seen, changed_since: fetch.changed_since.unwrap_or(0) }
}

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn fetch<W: ResponseStream>(
        &mut self,
        uid: bool,
        set: &SequenceSet,
        fetch: FetchArgs,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        let vanished = fetch.vanished;
        if vanished && !(self.enabled.qresync && uid) {
            return Err(CommandError::bad("VANISHED requires UID FETCH and QRESYNC"));
        }
        let requests_modseq =
            fetch.changed_since.is_some() || fetch.items.contains(&FetchItem::ModSeq);
        self.enabled.condstore |= requests_modseq;
        let plan = plan_fetch(uid, self.enabled.condstore, fetch);
        let uids = self.resolve_uids(uid, set).await?;
        if vanished {
            self.report_vanished_earlier(set, plan.changed_since, out).await?;
        }
        if plan.changed_since == 0 && fetch_flags::is_flags_only(&plan.items) {
            self.fetch_flags_only(&plan.items, uids, out).await?;
            return Ok(OkResponse::ok());
        }
        let batch = if plan.parts.structure { BATCH_SIZE_WITH_STRUCTURE } else { BATCH_SIZE };
        let mut last_error = None;
        for mut chunk in uids.chunks(batch) {
            while !chunk.is_empty() {
                let (mut items, rest) =
                    self.load_items(chunk, plan.parts, plan.changed_since).await?;
                chunk = rest;
                let seen = self.set_seen(&plan, &mut items).await?;
                if let Some(error) = in_request(self.fetch_items(&plan, &items, &seen, out)).await?
                {
                    last_error = Some(error);
                }
            }
        }
        last_error.map_or_else(|| Ok(OkResponse::ok()), Err)
    }

    /// Sends the FETCH responses for a batch. If messages had to be skipped, returns the last
    /// error.
    async fn fetch_items<W: ResponseStream>(
        &self,
        plan: &FetchPlan,
        items: &[Item],
        seen: &RangeSet,
        out: &mut ResponseOutput<W>,
    ) -> Result<Option<CommandError>, CommandError> {
        let mut last_error = None;
        let mut messages = std::pin::pin!(self.load_contents(plan.content, items));
        for item in items {
            let sent = match messages.next().await.unwrap_or(Ok(None)) {
                Ok(message) => {
                    let seen = seen.contains(item.uid);
                    self.fetch_item(plan, item, message, seen, out).await
                }
                Err(error) => Err(error),
            };
            match sent {
                Err(error @ CommandError::No(..)) => last_error = Some(error),
                other => other?,
            }
            drop(take_share());
            out.flush_if_full().await?;
        }
        Ok(last_error)
    }

    /// Sets \Seen if the command reads the messages without PEEK. Returns the UIDs whose flags
    /// changed.
    async fn set_seen(
        &mut self,
        plan: &FetchPlan,
        items: &mut [Item],
    ) -> Result<RangeSet, CommandError> {
        if !plan.sets_seen || self.view()?.read_only {
            return Ok(RangeSet::default());
        }
        let unseen = items.iter().filter(|item| item.flags.system & Flags::SEEN == 0);
        let uids: RangeSet = unseen.map(|item| item.uid).collect();
        let seen = Flags { system: Flags::SEEN, keywords: Vec::new() };
        let changed = match self.update_flags(&uids, FlagUpdate::new(FlagChange::Add, seen)).await {
            Ok((changed, _)) => changed,
            // A failure to set \Seen is only logged, so that messages remain readable when the disk
            // is full or the store has no quorum.
            Err(CommandError::No(_, reason)) => {
                tracing::warn!(target: "warning", cause = %reason, "cannot set the Seen flag on a fetched message");
                return Ok(RangeSet::default());
            }
            Err(error) => return Err(error),
        };
        for updated in &changed {
            if let Some(item) = items.iter_mut().find(|item| item.uid == updated.uid) {
                (item.flags, item.modseq) = (updated.flags.clone(), updated.modseq);
            }
        }
        Ok(changed.iter().map(|item| item.uid).collect())
    }

    async fn fetch_item<W: ResponseStream>(
        &self,
        plan: &FetchPlan,
        item: &Item,
        message: Option<Bytes>,
        seen: bool,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        let seq_map = self.selected.as_ref().and_then(|view| view.seq_map.as_ref());
        let Some(seq) = seq_map.and_then(|seq_map| seq_map.seq(item.uid)) else {
            return Ok(());
        };
        let structure = match &item.structure {
            Some(bytes) => postcard::from_bytes::<MessageStructure>(bytes).ok(),
            None => None,
        };
        let values = match message {
            Some(message) => body_values(&plan.items, &message, structure.as_ref())?,
            None if plan.content != Content::Nothing => return Ok(()),
            None => Vec::new(),
        };
        let mut values = values.into_iter();
        out.writer.bytes(b"* ").number(seq).bytes(b" FETCH (");
        for (at, requested) in plan.items.iter().enumerate() {
            out.writer.bytes(if at > 0 { b" " } else { b"" });
            if as_section(requested).is_some() || is_binary(requested) {
                out.writer.text(response_label(requested)).text(" ");
                let is_literal8 = matches!(requested, FetchItem::Binary { .. });
                write_value(values.next().unwrap_or(BodyValue::Nil), is_literal8, out);
            } else {
                write_metadata_item(requested, item, structure.as_ref(), out);
            }
        }
        if seen && !plan.items.contains(&FetchItem::Flags) {
            out.writer.text(" FLAGS ");
            out.writer.flags(&item.flags);
        }
        out.writer.text(")\r\n");
        Ok(out.send_literals().await?)
    }
}

fn write_value<W: ResponseStream>(value: BodyValue, binary: bool, out: &mut ResponseOutput<W>) {
    match value {
        BodyValue::Nil => {
            out.writer.text("NIL");
        }
        BodyValue::Size(size) => {
            out.writer.text(size);
        }
        BodyValue::Bytes(bytes) => {
            let binary = binary && bytes.contains(&0);
            out.literal(bytes, binary);
        }
    }
}

fn write_metadata_item<W: ResponseStream>(
    requested: &FetchItem,
    item: &Item,
    cached: Option<&MessageStructure>,
    out: &mut ResponseOutput<W>,
) {
    let w = &mut out.writer;
    let none = MessageStructure::default();
    let cached = cached.unwrap_or(&none);
    match requested {
        FetchItem::Uid => {
            w.bytes(b"UID ").number(item.uid);
        }
        FetchItem::Flags => {
            w.text("FLAGS ");
            w.flags(&item.flags);
        }
        FetchItem::InternalDate => {
            w.text("INTERNALDATE \"").text(date::format_date_time(item.received)).text("\"");
        }
        FetchItem::Rfc822Size => {
            w.bytes(b"RFC822.SIZE ").number(item.size);
        }
        FetchItem::ModSeq => {
            w.text(format_args!("MODSEQ ({})", item.modseq));
        }
        FetchItem::Envelope => {
            w.text("ENVELOPE ");
            bodystructure::write_envelope(w, &cached.envelope);
        }
        FetchItem::Body => {
            w.text("BODY ");
            bodystructure::write_body(w, &cached.root, false);
        }
        FetchItem::BodyStructure => {
            w.text("BODYSTRUCTURE ");
            bodystructure::write_body(w, &cached.root, true);
        }
        _ => {}
    }
}

/// Returns the name of a data item in the response (RFC 9051 `msg-att-static`).
fn response_label(item: &FetchItem) -> String {
    let dotted = |part: &[u32]| part.iter().map(u32::to_string).collect::<Vec<_>>().join(".");
    match item {
        FetchItem::Rfc822 => "RFC822".to_owned(),
        FetchItem::Rfc822Header => "RFC822.HEADER".to_owned(),
        FetchItem::Rfc822Text => "RFC822.TEXT".to_owned(),
        FetchItem::BinarySize { part } => format!("BINARY.SIZE[{}]", dotted(part)),
        FetchItem::Binary { part, partial, .. } => {
            format!("BINARY[{}]{}", dotted(part), origin(*partial))
        }
        FetchItem::Section { section, partial, .. } => {
            let mut label = format!("BODY[{}", dotted(&section.part));
            let text = section_text(&section.text);
            if !text.is_empty() && !section.part.is_empty() {
                label.push('.');
            }
            let _ = write!(label, "{text}]{}", origin(*partial));
            label
        }
        _ => String::new(),
    }
}

fn origin(partial: Option<PartialRange>) -> String {
    partial.map_or_else(String::new, |partial| format!("<{}>", partial.offset))
}

fn section_text(text: &SectionText) -> String {
    match text {
        SectionText::All => String::new(),
        SectionText::Header => "HEADER".to_owned(),
        SectionText::Text => "TEXT".to_owned(),
        SectionText::Mime => "MIME".to_owned(),
        SectionText::HeaderFields { names, not } => {
            let fields = names.iter().map(|name| {
                let plain = name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
                // Ordinary field names are sent as atoms. Any other name is quoted, and characters
                // that would end the quoted string are replaced.
                if plain && !name.is_empty() {
                    name.clone()
                } else {
                    format!("\"{}\"", name.replace(['"', '\\', '\r', '\n'], "?"))
                }
            });
            let not = if *not { ".NOT" } else { "" };
            format!("HEADER.FIELDS{not} ({})", fields.collect::<Vec<_>>().join(" "))
        }
    }
}
