//! Writes small PST files for tests. They have only the structures that an import reads.

mod database;
mod heap;

use std::collections::BTreeMap;

use encoding_rs::{Encoding, WINDOWS_1252};
pub use posthouse_exchange::mapi::{ItemField, PropertyName, PropertySet};

use self::database::DatabaseWriter;
use crate::{
    file::{MESSAGE_STORE, NAMED_PROPERTY_MAP},
    folders::{PST_TOP, ROOT},
    item::{ATTACHMENT_TABLE, EMBEDDED_ITEM, RECIPIENT_TABLE},
    ltp::TYPE_BITS,
    named_properties::{ENTRY_STREAM, FIRST_GUID_INDEX, FIRST_ID, GUID_STREAM, STRING_STREAM},
    ndb::Node,
    properties::{EPOCH, RawProperty, TICKS_PER_SECOND, kind},
    tags,
};
pub use crate::{
    ndb::{Encryption, Format},
    properties::{Key, Value},
};

/// The node type of a folder's hidden settings.
const ASSOCIATED_MESSAGE: u32 = 8;

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.into())
    }
}

impl From<i32> for Value {
    fn from(number: i32) -> Self {
        Self::Integer(number)
    }
}

impl From<bool> for Value {
    fn from(flag: bool) -> Self {
        Self::Boolean(flag)
    }
}

impl From<Vec<u8>> for Value {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Binary(bytes)
    }
}

/// An item, a recipient, an attachment or a folder.
#[derive(Clone, Default)]
#[must_use]
pub struct TestItem {
    properties: Vec<(PropertyName, Value)>,
    recipients: Vec<Self>,
    attachments: Vec<Self>,
    embedded: Option<Box<Self>>,
}

impl TestItem {
    pub fn new(class: &str, subject: &str) -> Self {
        Self::default().with(ItemField::MessageClass, class).with(ItemField::Subject, subject)
    }

    /// Returns an attachment that is a file.
    pub fn file(name: &str, content: &[u8]) -> Self {
        let attachment = Self::default().with(tags::ATTACHMENT_METHOD, 1);
        attachment.with(tags::ATTACHMENT_NAME, name).with(tags::ATTACHMENT_DATA, content.to_vec())
    }

    /// Returns an attachment that is an item.
    pub fn embedding(item: Self) -> Self {
        Self { embedded: Some(item.into()), ..Self::default() }
            .with(tags::ATTACHMENT_METHOD, EMBEDDED_ITEM)
    }

    /// Sets a property, or the principal property of a field.
    pub fn with(mut self, key: impl Key, value: impl Into<Value>) -> Self {
        if let Some(name) = key.names().next() {
            self.properties.retain(|(known, _)| *known != name);
            self.properties.push((name, value.into()));
        }
        self
    }

    pub fn with_recipient(mut self, recipient: Self) -> Self {
        self.recipients.push(recipient);
        self
    }

    pub fn with_attachment(mut self, attachment: Self) -> Self {
        self.attachments.push(attachment);
        self
    }
}

pub struct TestFile {
    database: DatabaseWriter,
    /// The encoding of strings in [`Format::Ansi`].
    pub encoding: &'static Encoding,
    names: Vec<PropertyName>,
    next_index: u32,
    /// The parent and the properties of each folder.
    folders: BTreeMap<u32, (u32, TestItem)>,
}

impl Default for TestFile {
    fn default() -> Self {
        Self::new(Format::Unicode, Encryption::Permute)
    }
}

impl TestFile {
    pub const ROOT: u32 = ROOT;
    pub const TOP: u32 = PST_TOP;
    /// The folder `Deleted Items`.
    pub const TRASH: u32 = 0x8062;

    pub fn new(format: Format, encryption: Encryption) -> Self {
        let folders =
            [(ROOT, ROOT, ""), (Self::TOP, ROOT, "Top"), (Self::TRASH, Self::TOP, "Deleted Items")];
        let folder =
            |(id, parent, name)| (id, (parent, TestItem::default().with(tags::DISPLAY_NAME, name)));
        Self {
            database: DatabaseWriter::new(format, encryption),
            encoding: WINDOWS_1252,
            names: Vec::new(),
            next_index: 0x1000,
            folders: folders.into_iter().map(folder).collect(),
        }
    }

    fn next_id(&mut self, kind: u32) -> u32 {
        self.next_index += 1;
        self.next_index << TYPE_BITS | kind
    }

    /// Adds a folder and returns its id.
    pub fn folder(&mut self, parent: u32, name: &str) -> u32 {
        self.folder_with(parent, TestItem::default().with(tags::DISPLAY_NAME, name))
    }

    pub fn folder_with(&mut self, parent: u32, properties: TestItem) -> u32 {
        let id = self.next_id(Node::FOLDER);
        self.folders.insert(id, (parent, properties));
        id
    }

    pub fn add(&mut self, folder: u32, item: &TestItem) {
        let id = self.next_id(Node::MESSAGE);
        self.add_node(id, folder, item);
    }

    /// Adds an item that holds settings of the folder, such as a view.
    pub fn add_associated(&mut self, folder: u32, item: &TestItem) {
        let id = self.next_id(ASSOCIATED_MESSAGE);
        self.add_node(id, folder, item);
    }

    fn add_node(&mut self, id: u32, parent: u32, item: &TestItem) {
        let node = self.write(id, item);
        self.database.add_node(node, parent);
    }

    pub fn into_bytes(mut self) -> Vec<u8> {
        for (id, (parent, folder)) in std::mem::take(&mut self.folders) {
            let folder =
                match folder.properties.iter().any(|(name, _)| *name == tags::CONTENT_COUNT) {
                    true => folder,
                    false => folder.with(tags::CONTENT_COUNT, 0),
                };
            self.add_node(id, parent, &folder);
        }
        let entry_id = |node: u32| [&[0; 20][..], &node.to_le_bytes()].concat();
        let store = TestItem::default()
            .with(tags::DISPLAY_NAME, "Personal Folders")
            .with(tags::TOP_FOLDER, entry_id(Self::TOP))
            .with(tags::TRASH_FOLDER, entry_id(Self::TRASH));
        self.add_node(MESSAGE_STORE, 0, &store);
        let map = self.named_property_map();
        self.add_node(NAMED_PROPERTY_MAP, 0, &map);
        self.database.finish()
    }

    fn named_property_map(&self) -> TestItem {
        let mut entries = Vec::new();
        let mut strings = Vec::new();
        for (index, name) in (0_u16..).zip(&self.names) {
            let (set, number, is_string) = match *name {
                PropertyName::Tag(_) => continue,
                PropertyName::Id(set, number) => (set, number, 0),
                PropertyName::Named(set, text) => {
                    let offset = strings.len() as u32;
                    strings.extend((2 * text.len() as u32).to_le_bytes());
                    strings.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
                    (set, offset, 1)
                }
            };
            let guid = PropertySet::with_guids().take_while(|(known, _)| *known != set).count();
            entries.extend(number.to_le_bytes());
            entries.extend((((guid + FIRST_GUID_INDEX) as u16) << 1 | is_string).to_le_bytes());
            entries.extend(index.to_le_bytes());
        }
        let guids: Vec<u8> = PropertySet::with_guids().flat_map(|(_, guid)| *guid).collect();
        let streams = [(GUID_STREAM, guids), (ENTRY_STREAM, entries), (STRING_STREAM, strings)];
        streams
            .into_iter()
            .fold(TestItem::default(), |map, (id, bytes)| map.with(PropertyName::Tag(id), bytes))
    }

    fn write(&mut self, id: u32, item: &TestItem) -> Node {
        let mut properties = self.encode_all(item);
        let mut subnodes = Vec::new();
        if !item.recipients.is_empty() {
            let rows: Vec<_> = item.recipients.iter().map(|row| self.encode_all(row)).collect();
            subnodes.push(heap::write_table(&mut self.database, RECIPIENT_TABLE, &rows));
        }
        let mut rows = Vec::new();
        for attachment in &item.attachments {
            let id = self.next_id(Node::ATTACHMENT);
            subnodes.push(self.write(id, attachment));
            rows.push(self.encode_all(&TestItem::default().with(tags::ROW_ID, id.cast_signed())));
        }
        if !rows.is_empty() {
            subnodes.push(heap::write_table(&mut self.database, ATTACHMENT_TABLE, &rows));
        }
        if let Some(embedded) = &item.embedded {
            let id = self.next_id(Node::MESSAGE);
            subnodes.push(self.write(id, embedded));
            properties.extend(
                self.encode_all(
                    &TestItem::default().with(tags::ATTACHMENT_DATA, Value::Object(id)),
                ),
            );
        }
        heap::write_properties(&mut self.database, id, properties, subnodes)
    }

    fn encode_all(&mut self, item: &TestItem) -> Vec<RawProperty> {
        let mut encoded = Vec::new();
        for (name, value) in &item.properties {
            let (kind, bytes) = self.encode(value);
            encoded.push(RawProperty { id: self.id_of(*name), kind, bytes });
        }
        encoded
    }

    fn id_of(&mut self, name: PropertyName) -> u16 {
        if let PropertyName::Tag(id) = name {
            return id;
        }
        let index = self.names.iter().take_while(|known| **known != name).count();
        self.names.extend((index == self.names.len()).then_some(name));
        FIRST_ID + index as u16
    }

    fn encode(&self, value: &Value) -> (u16, Vec<u8>) {
        match value {
            Value::Boolean(flag) => (kind::BOOLEAN, vec![u8::from(*flag)]),
            Value::Integer(number) => (kind::INTEGER_32, number.to_le_bytes().into()),
            Value::Float(number) => (kind::FLOATING_64, number.to_le_bytes().into()),
            Value::Time(time) => {
                (kind::TIME, ((time + EPOCH) * TICKS_PER_SECOND).to_le_bytes().into())
            }
            Value::Text(text) if self.database.format == Format::Ansi => {
                (kind::STRING_8, self.encoding.encode(text).0.into())
            }
            Value::Text(text) => {
                (kind::STRING, text.encode_utf16().flat_map(u16::to_le_bytes).collect())
            }
            Value::Binary(bytes) => (kind::BINARY, bytes.clone()),
            Value::Object(id) => (kind::OBJECT, u64::from(*id).to_le_bytes().into()),
            Value::List(values) => {
                let (kinds, values): (Vec<_>, Vec<_>) =
                    values.iter().map(|one| self.encode(one)).unzip();
                let mut bytes = (values.len() as u32).to_le_bytes().to_vec();
                let mut offset = 4 + 4 * values.len();
                for value in &values {
                    bytes.extend((offset as u32).to_le_bytes());
                    offset += value.len();
                }
                bytes.extend(values.concat());
                (kinds.first().unwrap_or(&kind::BINARY) | kind::MULTIPLE, bytes)
            }
        }
    }
}
