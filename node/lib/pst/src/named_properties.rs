//! The map from a file's own property ids to named properties (MS-PST §2.4.7).

use std::collections::HashMap;

use posthouse_exchange::mapi::{ItemClass, PropertyName, PropertySet};

use crate::{cursor::Cursor, properties::RawProperty};

/// The lowest id of a named property.
pub(crate) const FIRST_ID: u16 = 0x8000;
pub(crate) const GUID_STREAM: u16 = 2;
pub(crate) const ENTRY_STREAM: u16 = 3;
pub(crate) const STRING_STREAM: u16 = 4;
const PUBLIC_STRINGS_INDEX: usize = 2;
/// The index that refers to the first GUID in the stream.
pub(crate) const FIRST_GUID_INDEX: usize = 3;

#[derive(Default)]
pub(crate) struct NamedProperties(HashMap<u16, PropertyName>);

impl NamedProperties {
    /// Reads the names that belong to a known property set.
    pub(crate) fn parse(map: &[RawProperty]) -> Self {
        let stream = |id| map.iter().find(|one| one.id == id).map_or(&[][..], |one| &one.bytes);
        let guids = stream(GUID_STREAM).as_chunks::<16>().0;
        let strings = stream(STRING_STREAM);
        let entry = |entry: &[u8; 8]| {
            let mut entry = Cursor(entry);
            let number = entry.u32()?;
            let flags = entry.u16()?;
            let set = match usize::from(flags >> 1) {
                PUBLIC_STRINGS_INDEX => PropertySet::PublicStrings,
                index => PropertySet::from_guid(guids.get(index.checked_sub(FIRST_GUID_INDEX)?)?)?,
            };
            let name = match flags & 1 {
                0 => PropertyName::Id(set, number),
                _ => known_name(set, Cursor::at(strings, number as usize).counted()?)?,
            };
            Some((entry.u16()?.checked_add(FIRST_ID)?, name))
        };
        let entries = stream(ENTRY_STREAM).as_chunks().0.iter().take(FIRST_ID.into());
        Self(entries.filter_map(entry).collect())
    }

    pub(crate) fn name(&self, id: u16) -> Option<PropertyName> {
        if id < FIRST_ID { Some(PropertyName::Tag(id)) } else { self.0.get(&id).copied() }
    }
}

/// Finds a property with a string name in the property table. All classes have the same ones.
fn known_name(set: PropertySet, utf16: &[u8]) -> Option<PropertyName> {
    let is_same =
        |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).eq(utf16.iter().copied());
    let mut names = ItemClass::Note.properties().map(|(name, ..)| name);
    names
        .find(|name| matches!(name, PropertyName::Named(own, text) if *own == set && is_same(text)))
}
