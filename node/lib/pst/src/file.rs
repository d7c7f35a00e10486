//! Opens a file, and finds out what its items are.

use std::collections::BTreeMap;

use encoding_rs::{Encoding, WINDOWS_1252};
use posthouse_exchange::mapi::PropertyName;

use crate::{
    Folder, ItemKind, PstError, ReadAt, Remark, Result,
    address::KnownAddresses,
    code_page::CodePageGuess,
    folders::{FolderContents, FolderTree},
    item::{Item, ItemLoader, RECIPIENT_TABLE, has_class},
    ltp::{Heap, PROPERTY_CONTEXT},
    named_properties::NamedProperties,
    ndb::{Database, Node, NodeReader},
    properties::{Properties, RawProperty},
    tags,
};

pub(crate) const MESSAGE_STORE: u32 = 0x21;
pub(crate) const NAMED_PROPERTY_MAP: u32 = 0x61;
const PLAIN_BODY: PropertyName = PropertyName::Tag(0x1000);

/// An open PST or OST file. It keeps 24 bytes for each item in memory, and none of their content.
pub struct PstFile {
    database: Database,
    names: NamedProperties,
    encoding: &'static Encoding,
    pub(crate) addresses: KnownAddresses,
    /// The name that Outlook shows for the file, which may be empty.
    pub name: String,
    /// The folders that have items. One with several kinds of item appears once for each.
    pub folders: Vec<Folder>,
    /// What is damaged.
    pub problems: Vec<Remark>,
    /// What is left out deliberately.
    pub notes: Vec<Remark>,
}

/// The nodes of a file that matter to an import.
#[derive(Default)]
struct Index {
    store: Option<Node>,
    named_property_map: Option<Node>,
    /// The folders, each with the id of its parent.
    folders: Vec<(Node, u32)>,
    /// The items, by the id of their folder.
    items: BTreeMap<u32, Vec<Node>>,
}

impl Index {
    fn add(&mut self, node: Node, parent: u32) {
        match (node.id, node.kind()) {
            (MESSAGE_STORE, _) => self.store = Some(node),
            (NAMED_PROPERTY_MAP, _) => self.named_property_map = Some(node),
            (_, Node::FOLDER) => self.folders.push((node, parent)),
            (_, Node::MESSAGE) => self.items.entry(parent).or_default().push(node),
            _ => {}
        }
    }
}

impl PstFile {
    /// Opens a file. This reads the properties of every item, but no bodies or attachments.
    ///
    /// Folders and items are found through the node index and not through the folders' tables, so
    /// that a damaged folder does not hide its contents.
    pub fn open(source: impl ReadAt + 'static) -> Result<Self> {
        let mut file = Self {
            database: Database::open(Box::new(source))?,
            names: NamedProperties::default(),
            encoding: WINDOWS_1252,
            addresses: KnownAddresses::default(),
            name: String::new(),
            folders: Vec::new(),
            problems: Vec::new(),
            notes: Vec::new(),
        };
        let mut index = Index::default();
        let is_intact = file.database.visit_nodes(|node, parent| index.add(node, parent))?;
        if !is_intact {
            file.problems
                .push(Remark::new("some items", PstError::Damaged("the index of the file")));
        }
        let map =
            file.read_node(index.named_property_map, "the times of events and other details")?;
        file.names = NamedProperties::parse(&map);
        let mut guess = CodePageGuess::default();
        let contents = file.classify_all(index.items, &mut guess)?;
        let store = file.read_node(index.store, "the name of the file")?;
        let mut folders = Vec::new();
        for (node, parent) in index.folders {
            let raw = file.read_node(Some(node), "the name of a folder")?;
            guess.add(&raw);
            folders.push((node.id, parent, raw));
        }
        file.encoding = guess.encoding();
        let store = Properties::decode(store, &file.names, file.encoding);
        let decode =
            |(id, parent, raw)| (id, parent, Properties::decode(raw, &file.names, file.encoding));
        let tree = FolderTree::new(&store, folders.into_iter().map(decode), is_intact);
        store.text(tags::DISPLAY_NAME).clone_into(&mut file.name);
        file.folders = tree.arrange(contents, &mut file.problems, &mut file.notes);
        Ok(file)
    }

    /// Returns the encoding of the 8-bit strings of folders.
    pub fn encoding(&self) -> &'static Encoding {
        self.encoding
    }

    /// Returns the properties of a node that is not an item. If it is damaged, `lost` is reported.
    fn read_node(&mut self, node: Option<Node>, lost: &str) -> Result<Vec<RawProperty>> {
        let mut reader = NodeReader::new(&self.database);
        let properties = node
            .ok_or(PstError::Damaged("the index of the file"))
            .and_then(|node| Heap::open(&mut reader, node, PROPERTY_CONTEXT))
            .and_then(|heap| heap.properties(&mut reader, is_needed_outside_items));
        let properties = reader.salvage(properties)?.unwrap_or_default();
        if reader.is_damaged {
            self.problems.push(Remark::new(lost, PstError::Damaged("this part of the file")));
        }
        Ok(properties)
    }

    fn classify_all(
        &mut self,
        items: BTreeMap<u32, Vec<Node>>,
        guess: &mut CodePageGuess,
    ) -> Result<BTreeMap<u32, FolderContents>> {
        let mut all = BTreeMap::<u32, FolderContents>::new();
        for (folder, mut nodes) in items {
            nodes.sort_unstable_by_key(|node| node.id);
            nodes.dedup_by_key(|node| node.id);
            let contents = all.entry(folder).or_default();
            for node in nodes {
                match self.inspect(node, guess) {
                    Ok(properties) => {
                        let kind = ItemKind::of(&properties);
                        let is_mail = ["IPM.Note", "IPM.Post"].map(|it| has_class(&properties, it));
                        contents.has_user_items |=
                            kind != ItemKind::Mail || is_mail.contains(&true);
                        contents.items.entry(kind).or_default().push(node);
                    }
                    Err(PstError::Damaged(_) | PstError::ItemTooLarge) => contents.unreadable += 1,
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(all)
    }

    /// Returns the properties of an item without its bodies, and learns from them.
    fn inspect(&mut self, node: Node, guess: &mut CodePageGuess) -> Result<Properties> {
        let mut loader = ItemLoader { reader: NodeReader::new(&self.database), names: &self.names };
        let heap = Heap::open(&mut loader.reader, node, PROPERTY_CONTEXT)?;
        let is_body = |name| [PLAIN_BODY, tags::RTF, tags::HTML].contains(&name);
        let is_wanted = |id| self.names.name(id).is_some_and(|name| !is_body(name));
        let raw = heap.properties(&mut loader.reader, is_wanted)?;
        guess.add(&raw);
        // Only classes and addresses matter here, and they are ASCII.
        let properties = Properties::decode(raw, &self.names, WINDOWS_1252);
        let recipients = loader.table(&heap, RECIPIENT_TABLE, WINDOWS_1252)?.unwrap_or_default();
        if !loader.reader.is_damaged {
            self.addresses.learn(&properties, &recipients, WINDOWS_1252);
        }
        Ok(properties)
    }

    /// Returns an item, and whether any of it is damaged.
    pub(crate) fn load(&self, node: Node) -> Result<(Item, bool)> {
        let mut loader = ItemLoader { reader: NodeReader::new(&self.database), names: &self.names };
        let item = loader.item(node, self.encoding, 0)?;
        Ok((item, loader.reader.is_damaged))
    }
}

/// Selects the streams of the named property map, and the properties of the store and of folders.
fn is_needed_outside_items(id: u16) -> bool {
    let needed = [
        tags::DISPLAY_NAME,
        tags::IS_HIDDEN,
        tags::CONTENT_COUNT,
        tags::TOP_FOLDER,
        tags::TRASH_FOLDER,
        tags::SENT_FOLDER,
        tags::CALENDAR_FOLDER,
    ];
    id <= crate::named_properties::STRING_STREAM || needed.contains(&PropertyName::Tag(id))
}
