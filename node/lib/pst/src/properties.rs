//! The MAPI properties of an item, a recipient, an attachment or a folder.

use std::collections::HashMap;

use encoding_rs::Encoding;
use posthouse_exchange::mapi::{ItemField, PropertyName};

use crate::{
    cursor::{Cursor, utf16},
    named_properties::NamedProperties,
    tags,
};

/// The property types (MS-OXCDATA §2.11.1).
pub(crate) mod kind {
    pub(crate) const INTEGER_16: u16 = 0x02;
    pub(crate) const INTEGER_32: u16 = 0x03;
    pub(crate) const FLOATING_64: u16 = 0x05;
    pub(crate) const BOOLEAN: u16 = 0x0b;
    pub(crate) const OBJECT: u16 = 0x0d;
    pub(crate) const STRING_8: u16 = 0x1e;
    pub(crate) const STRING: u16 = 0x1f;
    pub(crate) const TIME: u16 = 0x40;
    pub(crate) const BINARY: u16 = 0x102;
    /// The bit that turns a type into a list of that type.
    pub(crate) const MULTIPLE: u16 = 0x1000;
}

/// The seconds from 1601, where MAPI's times begin, to 1970.
pub(crate) const EPOCH: i64 = 11_644_473_600;
pub(crate) const TICKS_PER_SECOND: i64 = 10_000_000;
/// The beginning of the year 4500. Outlook writes 1 January 4501 for "none".
const END_OF_TIME: i64 = 79_838_956_800;
/// The maximum number of values that are read from a list.
const MAX_VALUES: u32 = 1 << 16;

/// Returns the size of a type whose values all have the same size of at most eight bytes.
pub(crate) fn fixed_size(kind: u16) -> Option<usize> {
    match kind {
        kind::BOOLEAN => Some(1),
        kind::INTEGER_16 => Some(2),
        kind::INTEGER_32 | 0x04 | 0x0a => Some(4),
        kind::FLOATING_64 | 0x06 | 0x07 | 0x14 | kind::TIME => Some(8),
        _ => None,
    }
}

/// A property as the file stores it.
pub(crate) struct RawProperty {
    pub id: u16,
    pub kind: u16,
    pub bytes: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Boolean(bool),
    Integer(i32),
    Float(f64),
    /// Seconds since the Unix epoch.
    Time(i64),
    Text(String),
    Binary(Vec<u8>),
    /// The id of the subnode that holds an attached item or an OLE object.
    Object(u32),
    List(Vec<Value>),
}

impl Value {
    fn decode(kind: u16, bytes: Vec<u8>, encoding: &'static Encoding) -> Option<Self> {
        let mut cursor = Cursor(&bytes);
        let text = |mut text: String| {
            text.truncate(text.trim_end_matches('\0').len());
            Self::Text(text)
        };
        Some(match kind {
            kind::BOOLEAN => Self::Boolean(cursor.u8()? != 0),
            kind::INTEGER_16 => Self::Integer(cursor.u16()?.cast_signed().into()),
            kind::INTEGER_32 => Self::Integer(cursor.u32()?.cast_signed()),
            kind::FLOATING_64 => Self::Float(f64::from_bits(cursor.number(8)?)),
            kind::TIME => {
                let time = cursor.number(8)?.cast_signed() / TICKS_PER_SECOND - EPOCH;
                (-EPOCH < time && time < END_OF_TIME).then_some(Self::Time(time))?
            }
            kind::STRING => text(utf16(&bytes)),
            kind::STRING_8 => text(encoding.decode_without_bom_handling(&bytes).0.into_owned()),
            kind::BINARY => Self::Binary(bytes),
            kind::OBJECT => Self::Object(cursor.u32()?),
            _ => Self::decode_list(kind, &bytes, encoding)?,
        })
    }

    fn decode_list(kind: u16, bytes: &[u8], encoding: &'static Encoding) -> Option<Self> {
        let types = [kind::STRING, kind::STRING_8, kind::BINARY];
        let kind = types.into_iter().find(|one| one | kind::MULTIPLE == kind)?;
        let mut cursor = Cursor(bytes);
        let count = cursor.u32().filter(|count| *count <= MAX_VALUES)?;
        let offsets = (0..count).map(|_| Some(cursor.u32()? as usize));
        let offsets: Vec<usize> = offsets.chain([Some(bytes.len())]).collect::<Option<_>>()?;
        let value =
            |ends: &[usize]| Self::decode(kind, bytes.get(ends[0]..ends[1])?.into(), encoding);
        offsets.windows(2).map(value).collect::<Option<_>>().map(Self::List)
    }

    fn as_text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    fn as_binary(&self) -> Option<&[u8]> {
        if let Self::Binary(bytes) = self { Some(bytes) } else { None }
    }
}

/// Selects a property, or the properties that name a field.
pub trait Key: Copy {
    fn names(self) -> impl Iterator<Item = PropertyName>;
}

impl Key for PropertyName {
    fn names(self) -> impl Iterator<Item = PropertyName> {
        std::iter::once(self)
    }
}

impl Key for ItemField {
    fn names(self) -> impl Iterator<Item = PropertyName> {
        self.property_names()
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Properties(pub HashMap<PropertyName, Value>);

impl Properties {
    /// Decodes the properties whose names and types are known. `encoding` is that of 8-bit strings.
    pub(crate) fn decode(
        raw: Vec<RawProperty>,
        names: &NamedProperties,
        encoding: &'static Encoding,
    ) -> Self {
        let decode = |RawProperty { id, kind, bytes }| {
            let name = names.name(id)?;
            // The HTML body has a code page of its own.
            let kind =
                if name == tags::HTML && kind == kind::STRING_8 { kind::BINARY } else { kind };
            Some((name, Value::decode(kind, bytes, encoding)?))
        };
        Self(raw.into_iter().filter_map(decode).collect())
    }

    fn values(&self, key: impl Key) -> impl Iterator<Item = &Value> {
        key.names().filter_map(|name| self.0.get(&name))
    }

    pub(crate) fn get(&self, key: impl Key) -> Option<&Value> {
        self.values(key).next()
    }

    /// Returns the values of all selected properties, including those in lists.
    fn flattened(&self, key: impl Key) -> impl Iterator<Item = &Value> {
        self.values(key).flat_map(|value| match value {
            Value::List(values) => values.as_slice(),
            single => std::slice::from_ref(single),
        })
    }

    /// Returns all texts that are not blank.
    pub(crate) fn texts(&self, key: impl Key) -> impl Iterator<Item = &str> {
        self.flattened(key).filter_map(Value::as_text).filter(|text| !text.trim().is_empty())
    }

    /// Returns the first text that is not blank, or else an empty one.
    pub(crate) fn text(&self, key: impl Key) -> &str {
        self.texts(key).next().unwrap_or_default()
    }

    pub(crate) fn binaries(&self, key: impl Key) -> impl Iterator<Item = &[u8]> {
        self.flattened(key).filter_map(Value::as_binary)
    }

    pub(crate) fn binary(&self, key: impl Key) -> Option<&[u8]> {
        self.binaries(key).find(|bytes| !bytes.is_empty())
    }

    pub(crate) fn integer(&self, key: impl Key) -> Option<i32> {
        if let Value::Integer(number) = self.get(key)? { Some(*number) } else { None }
    }

    /// Returns whether any bit of `mask` is set.
    pub(crate) fn has_bits(&self, key: impl Key, mask: i32) -> bool {
        self.integer(key).is_some_and(|bits| bits & mask != 0)
    }

    pub(crate) fn is_true(&self, key: impl Key) -> bool {
        self.get(key) == Some(&Value::Boolean(true))
    }

    pub(crate) fn time(&self, key: impl Key) -> Option<i64> {
        if let Value::Time(time) = self.get(key)? { Some(*time) } else { None }
    }
}
