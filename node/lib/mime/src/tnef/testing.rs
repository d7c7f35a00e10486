//! Writes TNEF streams for tests and for the seeds of fuzz targets.

use super::{
    properties::{BINARY, OBJECT, UNICODE},
    reader::{
        ATT_ATTACH_DATA, ATT_ATTACH_REND_DATA, ATT_ATTACH_TITLE, ATT_ATTACHMENT, ATT_MSG_PROPS,
        ATT_RECIP_TABLE, INTERFACE_ID_BYTES, SIGNATURE, checksum,
    },
};

fn length(count: usize) -> [u8; 4] {
    u32::try_from(count).unwrap_or(u32::MAX).to_le_bytes()
}

pub fn stream(attributes: &[Vec<u8>]) -> Vec<u8> {
    [SIGNATURE, &[1, 0], &attributes.concat()].concat()
}

pub fn attribute(id: u32, value: &[u8]) -> Vec<u8> {
    let sum = checksum(value).to_le_bytes();
    [&[2][..], &id.to_le_bytes(), &length(value.len()), value, &sum].concat()
}

/// Returns a property of a type with variable length.
pub fn property(kind: u16, id: u16, value: &[u8]) -> Vec<u8> {
    let (tag, padding) = ([kind, id].map(u16::to_le_bytes), value.len().wrapping_neg() % 4);
    [&tag.concat()[..], &length(1), &length(value.len()), value, &vec![0; padding]].concat()
}

pub fn binary(id: u16, value: &[u8]) -> Vec<u8> {
    property(BINARY, id, value)
}

pub fn text(id: u16, text: &str) -> Vec<u8> {
    let units = text.encode_utf16().chain([0]);
    property(UNICODE, id, &units.flat_map(u16::to_le_bytes).collect::<Vec<_>>())
}

pub fn integer(id: u16, value: u32) -> Vec<u8> {
    [&[3, 0][..], &id.to_le_bytes(), &value.to_le_bytes()].concat()
}

fn counted(elements: &[Vec<u8>]) -> Vec<u8> {
    [&length(elements.len())[..], &elements.concat()].concat()
}

fn list(id: u32, properties: &[Vec<u8>]) -> Vec<u8> {
    attribute(id, &counted(properties))
}

/// Returns the table of recipients. Each has a type, which is 1 for To, a name and an address.
pub fn recipients(rows: &[(u32, &str, &str)]) -> Vec<u8> {
    let row = |(kind, name, address): &(u32, &str, &str)| {
        counted(&[integer(0x0c15, *kind), text(0x3001, name), text(0x3003, address)])
    };
    list(ATT_RECIP_TABLE, &rows.iter().map(row).collect::<Vec<_>>())
}

/// Returns the property with the data of an embedded item or OLE object.
pub fn object_data(data: &[u8]) -> Vec<u8> {
    property(OBJECT, 0x3701, &[&[0; INTERFACE_ID_BYTES][..], data].concat())
}

/// Returns the attributes of an attachment that has only a title and these properties.
pub fn object(title: &str, properties: &[Vec<u8>]) -> Vec<u8> {
    [
        attribute(ATT_ATTACH_REND_DATA, &[0; 14]),
        attribute(ATT_ATTACH_TITLE, title.as_bytes()),
        list(ATT_ATTACHMENT, properties),
    ]
    .concat()
}

/// Returns the attributes of an embedded item that consists of these attributes.
pub fn item(title: &str, attributes: &[Vec<u8>]) -> Vec<u8> {
    object(title, &[integer(0x3705, 5), object_data(&stream(attributes))])
}

/// Returns the attribute with the properties of the message.
pub fn message(properties: &[Vec<u8>]) -> Vec<u8> {
    list(ATT_MSG_PROPS, properties)
}

/// Returns the attributes of a file with this long name and the short name `FILE~1.DAT`.
pub fn file(name: &str, content: &[u8], properties: &[Vec<u8>]) -> Vec<u8> {
    [
        attribute(ATT_ATTACH_REND_DATA, &[0; 14]),
        attribute(ATT_ATTACH_TITLE, b"FILE~1.DAT\0"),
        attribute(ATT_ATTACH_DATA, content),
        list(ATT_ATTACHMENT, &[&[text(0x3707, name)], properties].concat()),
    ]
    .concat()
}
