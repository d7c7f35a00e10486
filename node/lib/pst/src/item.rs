//! Loads an item with its recipients and attachments (MS-PST §2.4.5 and §2.4.6).

use encoding_rs::Encoding;
use posthouse_exchange::mapi::ItemField;

use crate::{
    PstError, Result,
    code_page::stated_encoding,
    ltp::{Heap, PROPERTY_CONTEXT, TABLE_CONTEXT},
    named_properties::NamedProperties,
    ndb::{Node, NodeReader},
    properties::{Properties, Value},
    tags,
};

pub(crate) const ATTACHMENT_TABLE: u32 = 0x671;
pub(crate) const RECIPIENT_TABLE: u32 = 0x692;
/// The attachment method of an attached item.
pub(crate) const EMBEDDED_ITEM: i32 = 5;
/// The maximum depth of items that are attached to one another.
const MAX_DEPTH: usize = 20;

/// The kind of folder in which an item belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ItemKind {
    /// Mail, posts, reports, meeting messages and all unknown classes.
    Mail,
    Event,
    /// Contacts and contact groups.
    Contact,
    Task,
    /// Notes and journal entries.
    Note,
}

impl ItemKind {
    pub(crate) fn of(properties: &Properties) -> Self {
        let classes = [
            ("IPM.Appointment", Self::Event),
            ("IPM.Contact", Self::Contact),
            ("IPM.DistList", Self::Contact),
            ("IPM.Task", Self::Task),
            ("IPM.StickyNote", Self::Note),
            ("IPM.Activity", Self::Note),
        ];
        let found = classes.iter().find(|(class, _)| has_class(properties, class));
        found.map_or(Self::Mail, |(_, kind)| *kind)
    }
}

/// Returns whether an item has this message class or one that is derived from it.
pub(crate) fn has_class(properties: &Properties, class: &str) -> bool {
    properties.text(ItemField::MessageClass).split_at_checked(class.len()).is_some_and(
        |(start, rest)| {
            start.eq_ignore_ascii_case(class) && (rest.is_empty() || rest.starts_with('.'))
        },
    )
}

pub(crate) struct Item {
    pub properties: Properties,
    pub recipients: Vec<Properties>,
    pub attachments: Vec<Attachment>,
    /// The encoding of 8-bit strings, including those within binary properties.
    pub encoding: &'static Encoding,
}

pub(crate) struct Attachment {
    pub properties: Properties,
    pub content: AttachmentContent,
}

pub(crate) enum AttachmentContent {
    File(Vec<u8>),
    Item(Box<Item>),
    /// The attachment is a link, has not been downloaded, or is damaged.
    Missing,
    TooDeep,
}

impl Item {
    pub(crate) fn subject(&self) -> &str {
        let subject = self.properties.text(ItemField::Subject);
        // A marker may be followed by a character that gives the length of a prefix such as "RE: ".
        let Some(marked) = subject.strip_prefix('\u{1}') else { return subject };
        let mut rest = marked.chars();
        rest.next();
        rest.as_str()
    }

    /// Returns the time of the last change, which takes the place of the current time.
    pub(crate) fn modified(&self) -> i64 {
        let fields = [ItemField::Modified, ItemField::Created, ItemField::Sent];
        fields.into_iter().find_map(|field| self.properties.time(field)).unwrap_or(0)
    }
}

impl Attachment {
    /// Returns the file name, which may be empty.
    pub(crate) fn name(&self) -> &str {
        let names = [
            tags::ATTACHMENT_NAME,
            tags::ATTACHMENT_SHORT_NAME,
            tags::DISPLAY_NAME,
            tags::ATTACHMENT_PATH,
        ];
        names.into_iter().find_map(|name| self.properties.texts(name).next()).unwrap_or_default()
    }

    /// Returns whether the attachment holds a modified occurrence of a series.
    pub(crate) fn is_exception(&self) -> bool {
        self.properties.has_bits(tags::ATTACHMENT_FLAGS, 2)
    }
}

pub(crate) struct ItemLoader<'a> {
    pub reader: NodeReader<'a>,
    pub names: &'a NamedProperties,
}

impl ItemLoader<'_> {
    /// Loads an item. `encoding` applies unless the item states its own.
    pub(crate) fn item(
        &mut self,
        node: Node,
        encoding: &'static Encoding,
        depth: usize,
    ) -> Result<Item> {
        let heap = Heap::open(&mut self.reader, node, PROPERTY_CONTEXT)?;
        let raw = heap.properties(&mut self.reader, |id| self.names.name(id).is_some())?;
        let encoding = stated_encoding(&raw).unwrap_or(encoding);
        let mut attachments = Vec::new();
        for node in self.attachment_nodes(&heap, encoding)? {
            let loaded = self.attachment(node, encoding, depth);
            attachments.push(self.reader.salvage(loaded)?.unwrap_or_else(|| Attachment {
                properties: Properties::default(),
                content: AttachmentContent::Missing,
            }));
        }
        Ok(Item {
            properties: Properties::decode(raw, self.names, encoding),
            recipients: self.table(&heap, RECIPIENT_TABLE, encoding)?.unwrap_or_default(),
            attachments,
            encoding,
        })
    }

    /// Returns the rows of one of an item's tables, or `None` if it is missing or damaged.
    pub(crate) fn table(
        &mut self,
        item: &Heap,
        id: u32,
        encoding: &'static Encoding,
    ) -> Result<Option<Vec<Properties>>> {
        let Some(node) = item.subnodes.get(&id) else { return Ok(None) };
        let rows = Heap::open(&mut self.reader, *node, TABLE_CONTEXT)
            .and_then(|table| table.rows(&mut self.reader));
        let decode = |row| Properties::decode(row, self.names, encoding);
        Ok(self.reader.salvage(rows)?.map(|rows| rows.into_iter().map(decode).collect()))
    }

    fn attachment_nodes(&mut self, item: &Heap, encoding: &'static Encoding) -> Result<Vec<Node>> {
        let Some(rows) = self.table(item, ATTACHMENT_TABLE, encoding)? else {
            let all = item.subnodes.values().copied();
            return Ok(all.filter(|node| node.kind() == Node::ATTACHMENT).collect());
        };
        let ids = rows.iter().filter_map(|row| row.integer(tags::ROW_ID)).map(i32::cast_unsigned);
        // An empty node stands for one that is missing, so that the attachment is reported.
        let node =
            |id| item.subnodes.get(&id).copied().unwrap_or(Node { id, data: 0, subnodes: 0 });
        Ok(ids.map(node).collect())
    }

    fn attachment(
        &mut self,
        node: Node,
        encoding: &'static Encoding,
        depth: usize,
    ) -> Result<Attachment> {
        let heap = Heap::open(&mut self.reader, node, PROPERTY_CONTEXT)?;
        let raw = heap.properties(&mut self.reader, |_| true)?;
        let mut properties = Properties::decode(raw, self.names, encoding);
        let is_item = properties.integer(tags::ATTACHMENT_METHOD) == Some(EMBEDDED_ITEM);
        let content = match properties.0.remove(&tags::ATTACHMENT_DATA) {
            Some(Value::Binary(bytes)) => Ok(AttachmentContent::File(bytes)),
            Some(Value::Object(id)) => match heap.subnodes.get(&id).copied() {
                None => Err(PstError::Damaged("an attachment")),
                Some(node) if !is_item => self.reader.data(node).map(AttachmentContent::File),
                Some(_) if depth >= MAX_DEPTH => Ok(AttachmentContent::TooDeep),
                Some(node) => {
                    self.item(node, encoding, depth + 1).map(Box::new).map(AttachmentContent::Item)
                }
            },
            _ => Ok(AttachmentContent::Missing),
        };
        let content = self.reader.salvage(content)?.unwrap_or(AttachmentContent::Missing);
        Ok(Attachment { properties, content })
    }
}
