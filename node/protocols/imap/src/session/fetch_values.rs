//! Computes the data items of FETCH that need the content of a message.

use std::collections::{HashMap, hash_map::Entry};

use bytes::Bytes;
use posthouse_store::MessageStructure;

use super::{CommandError, section};
use crate::codec::{
    FetchItem, PartialRange, ResponseCode, Section, SectionText,
    limits::{FETCH_ALLOWANCE, MAX_FETCH_COPIES},
};

pub(super) enum BodyValue {
    Nil,
    Bytes(Bytes),
    Size(usize),
}

pub(super) const fn is_binary(item: &FetchItem) -> bool {
    matches!(item, FetchItem::Binary { .. } | FetchItem::BinarySize { .. })
}

/// Returns the section that a data item refers to, if any.
pub(super) fn as_section(item: &FetchItem) -> Option<(Section, Option<PartialRange>)> {
    let whole = |text| Some((Section { part: Vec::new(), text }, None));
    match item {
        FetchItem::Section { section, partial, .. } => Some((section.clone(), *partial)),
        FetchItem::Rfc822 => whole(SectionText::All),
        FetchItem::Rfc822Header => whole(SectionText::Header),
        FetchItem::Rfc822Text => whole(SectionText::Text),
        _ => None,
    }
}

/// Returns the values in the requested order.
pub(super) fn body_values(
    items: &[FetchItem],
    message: &Bytes,
    structure: Option<&MessageStructure>,
) -> Result<Vec<BodyValue>, CommandError> {
    let remaining = MAX_FETCH_COPIES * message.len() + FETCH_ALLOWANCE;
    let mut source = Source { message, structure, decoded: HashMap::new(), remaining };
    items.iter().filter_map(|item| source.value(item).transpose()).collect()
}

struct Source<'a> {
    message: &'a Bytes,
    structure: Option<&'a MessageStructure>,
    decoded: HashMap<&'a [u32], Option<Bytes>>,
    /// The bytes that may still be produced, so that they fit the request's share of the memory.
    remaining: usize,
}

fn spend(remaining: &mut usize, bytes: Option<&Bytes>) -> Result<(), CommandError> {
    *remaining = remaining.checked_sub(bytes.map_or(0, Bytes::len)).ok_or_else(|| {
        let text = format!("the data items exceed {MAX_FETCH_COPIES} times the message's size");
        CommandError::no(ResponseCode::Limit, &text)
    })?;
    Ok(())
}

impl<'a> Source<'a> {
    /// Returns `None` for a data item that needs no content.
    fn value(&mut self, item: &'a FetchItem) -> Result<Option<BodyValue>, CommandError> {
        let (whole, partial) = match (item, as_section(item)) {
            (_, Some((section, partial))) => {
                (section::extract(self.message, self.structure, &section), partial)
            }
            (FetchItem::Binary { part, partial, .. }, _) => (self.decode(part)?, *partial),
            (FetchItem::BinarySize { part }, _) => {
                return Ok(Some(BodyValue::Size(self.decode(part)?.map_or(0, |all| all.len()))));
            }
            _ => return Ok(None),
        };
        let value = whole.as_ref().map(|whole| section::apply_partial(whole, partial));
        // Selected header fields are a copy, which even a small range of it keeps in memory.
        let is_copy = matches!(item, FetchItem::Section { section, .. }
            if matches!(section.text, SectionText::HeaderFields { .. }));
        spend(&mut self.remaining, if is_copy { whole.as_ref() } else { value.as_ref() })?;
        Ok(Some(value.map_or(BodyValue::Nil, BodyValue::Bytes)))
    }

    fn decode(&mut self, part: &'a [u32]) -> Result<Option<Bytes>, CommandError> {
        let vacant = match self.decoded.entry(part) {
            Entry::Occupied(known) => return Ok(known.get().clone()),
            Entry::Vacant(vacant) => vacant,
        };
        let bytes = section::decode_part(self.message, self.structure, part).map_err(|_| {
            CommandError::no(ResponseCode::UnknownCte, "the transfer encoding is unknown")
        })?;
        spend(&mut self.remaining, bytes.as_ref())?;
        Ok(vacant.insert(bytes).clone())
    }
}
