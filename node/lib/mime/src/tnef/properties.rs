//! Reads the MAPI property lists of a TNEF stream (MS-OXTNEF §2.1.3.4).

use encoding_rs::{Encoding, UTF_16LE};

/// Property types (MS-OXCDATA §2.11.1).
pub(super) const OBJECT: u16 = 0x000d;
pub(super) const STRING_8: u16 = 0x001e;
pub(super) const UNICODE: u16 = 0x001f;
pub(super) const BINARY: u16 = 0x0102;
const MULTIPLE: u16 = 0x1000;
/// A property with this id or a higher one is identified by a name.
const FIRST_NAMED_ID: u16 = 0x8000;

/// A property with its first value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Property<'a> {
    /// The property id, or the numeric name of a named property, which is at least 0x8000 for the
    /// properties that Outlook defines. It is 0 for other named properties.
    pub(super) id: u32,
    pub(super) kind: u16,
    pub(super) value: &'a [u8],
}

impl Property<'_> {
    /// Decodes the value up to its terminator. `encoding` applies unless the value is Unicode.
    pub(super) fn text(&self, encoding: &'static Encoding) -> String {
        decode(self.value, if self.kind == UNICODE { UTF_16LE } else { encoding })
    }

    pub(super) fn integer(&self) -> Option<u32> {
        take_u32(&mut &*self.value)
    }
}

/// Decodes text that ends at its first NUL character.
pub(super) fn decode(bytes: &[u8], encoding: &'static Encoding) -> String {
    let mut text = encoding.decode_without_bom_handling(bytes).0.into_owned();
    text.truncate(text.find('\0').unwrap_or(text.len()));
    text
}

pub(super) fn take_u16(input: &mut &[u8]) -> Option<u16> {
    Some(u16::from_le_bytes(input.split_off(..2)?.try_into().ok()?))
}

pub(super) fn take_u32(input: &mut &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(input.split_off(..4)?.try_into().ok()?))
}

/// Takes a length, that many bytes and the padding to a multiple of four bytes.
fn take_counted<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take_u32(input)? as usize;
    let value = input.split_off(..length)?;
    *input = input.get(length.next_multiple_of(4) - length..).unwrap_or_default();
    Some(value)
}

/// Visits each property of a list. Returns `None` if the list is malformed. The counts in the
/// input need no limit, because every property and every value consumes input.
pub(super) fn for_each<'a>(mut input: &'a [u8], visit: impl FnMut(Property<'a>)) -> Option<()> {
    take_list(&mut input, visit)
}

/// Like [`for_each`], and advances `input` to the end of the list.
pub(super) fn take_list<'a>(
    input: &mut &'a [u8],
    mut visit: impl FnMut(Property<'a>),
) -> Option<()> {
    for _ in 0..take_u32(input)? {
        visit(take_property(input)?);
    }
    Some(())
}

fn take_property<'a>(input: &mut &'a [u8]) -> Option<Property<'a>> {
    let (declared, id) = (take_u16(input)?, take_u16(input)?);
    let id = if id < FIRST_NAMED_ID { id.into() } else { take_name(input)? };
    let kind = declared & !MULTIPLE;
    let size = match kind {
        0x0001..=0x0004 | 0x000a | 0x000b => Some(4),
        0x0005..=0x0007 | 0x0014 | 0x0040 => Some(8),
        0x0048 => Some(16),
        OBJECT | STRING_8 | UNICODE | BINARY => None,
        _ => return None,
    };
    let count = if size.is_none() || declared != kind { take_u32(input)? } else { 1 };
    let mut first = None;
    for _ in 0..count {
        let value = match size {
            Some(size) => input.split_off(..size)?,
            None => take_counted(input)?,
        };
        first.get_or_insert(value);
    }
    Some(Property { id, kind, value: first.unwrap_or_default() })
}

/// Takes the GUID and the name of a named property, and returns the value for [`Property::id`].
fn take_name(input: &mut &[u8]) -> Option<u32> {
    input.split_off(..16)?;
    match take_u32(input)? {
        0 => take_u32(input).map(|name| if name < FIRST_NAMED_ID.into() { 0 } else { name }),
        _ => take_counted(input).map(|_| 0),
    }
}
