//! Arranges the items of a file in the folders that Outlook shows.

use std::collections::BTreeMap;

use crate::{ItemKind, PstError, Remark, cursor::Cursor, ndb::Node, properties::Properties, tags};

pub(crate) const ROOT: u32 = 0x122;
/// The usual top folder of a PST file.
pub(crate) const PST_TOP: u32 = 0x8022;
/// An OST file refers to its special folders by the server's ids, but always gives them these nodes.
const OST_TOP: u32 = 0x2142;
const OST_FOLDERS: [(u32, SpecialUse); 3] =
    [(0x2162, SpecialUse::Trash), (0x2182, SpecialUse::Inbox), (0x21c2, SpecialUse::Sent)];
/// The position of the node id in an entry id.
const ENTRY_ID_NODE: usize = 20;
const MAX_DEPTH: usize = 64;
const MAX_NAME_LENGTH: usize = 255;
/// The name of a folder that is damaged.
const RECOVERED: &str = "Recovered items";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpecialUse {
    Inbox,
    Sent,
    Trash,
}

/// The items of one kind in a folder.
#[derive(Clone, Debug)]
pub struct Folder {
    /// The names from the top folder downwards. It is empty for the top folder itself.
    pub path: Vec<String>,
    /// In Deleted Items, every item is converted to mail, so that it stays out of the calendars
    /// and address books.
    pub kind: ItemKind,
    pub special_use: Option<SpecialUse>,
    pub(crate) items: Vec<Node>,
}

#[derive(Default)]
pub(crate) struct FolderContents {
    pub items: BTreeMap<ItemKind, Vec<Node>>,
    pub unreadable: usize,
    /// Whether there is anything but Outlook's own data.
    pub has_user_items: bool,
}

impl FolderContents {
    fn count(&self) -> usize {
        self.items.values().map(Vec::len).sum()
    }
}

struct FolderNode {
    parent: u32,
    name: String,
    is_hidden: bool,
    special_use: Option<SpecialUse>,
    /// The number of items according to the folder itself.
    stated_count: usize,
}

/// What follows from a folder's ancestors.
#[derive(Default)]
struct Position {
    path: Vec<String>,
    is_hidden: bool,
    is_deleted: bool,
    /// The folder is not below the top folder, so Outlook does not show it.
    is_outside: bool,
}

pub(crate) struct FolderTree {
    folders: BTreeMap<u32, FolderNode>,
    top: u32,
    is_index_intact: bool,
}

impl FolderTree {
    /// `folders` has the id, the parent and the properties of each folder.
    pub(crate) fn new(
        store: &Properties,
        folders: impl Iterator<Item = (u32, u32, Properties)>,
        is_index_intact: bool,
    ) -> Self {
        let node = |tag| Cursor::at(store.binary(tag)?, ENTRY_ID_NODE).u32();
        let stated =
            [(tags::TRASH_FOLDER, SpecialUse::Trash), (tags::SENT_FOLDER, SpecialUse::Sent)];
        let mut special: Vec<_> =
            stated.into_iter().filter_map(|(tag, purpose)| Some((node(tag)?, purpose))).collect();
        if node(tags::TOP_FOLDER).is_none() {
            special.extend(OST_FOLDERS);
        }
        let folders = folders.map(|(id, parent, properties)| {
            let listed = special.iter().find(|(node, _)| *node == id).map(|(_, purpose)| *purpose);
            // The Inbox is the folder that refers to the other default folders.
            let inbox = properties.get(tags::CALENDAR_FOLDER).map(|_| SpecialUse::Inbox);
            let name = properties.texts(tags::DISPLAY_NAME).next().unwrap_or(RECOVERED);
            let count = properties.integer(tags::CONTENT_COUNT).unwrap_or(0);
            let folder = FolderNode {
                parent,
                name: name.chars().take(MAX_NAME_LENGTH).collect(),
                is_hidden: properties.is_true(tags::IS_HIDDEN),
                special_use: listed.or(inbox),
                stated_count: count.try_into().unwrap_or(0),
            };
            (id, folder)
        });
        let folders: BTreeMap<_, _> = folders.collect();
        let usual = [OST_TOP, PST_TOP].into_iter().find(|id| folders.contains_key(id));
        let top = node(tags::TOP_FOLDER).filter(|id| folders.contains_key(id)).or(usual);
        Self { folders, top: top.unwrap_or(ROOT), is_index_intact }
    }

    fn position(&self, mut id: u32) -> Position {
        let mut position = Position::default();
        while id != self.top {
            if id == ROOT {
                position.is_outside = true;
                break;
            }
            let Some(folder) = self.folders.get(&id).filter(|_| position.path.len() < MAX_DEPTH)
            else {
                position.path.push(RECOVERED.into());
                break;
            };
            position.path.push(folder.name.clone());
            position.is_hidden |= folder.is_hidden;
            position.is_deleted |= folder.special_use == Some(SpecialUse::Trash);
            id = folder.parent;
        }
        position.path.reverse();
        position
    }

    pub(crate) fn arrange(
        &self,
        mut contents: BTreeMap<u32, FolderContents>,
        problems: &mut Vec<Remark>,
        notes: &mut Vec<Remark>,
    ) -> Vec<Folder> {
        for id in self.folders.keys() {
            contents.entry(*id).or_default();
        }
        let mut arranged = BTreeMap::<(Vec<String>, ItemKind), Folder>::new();
        for (id, contents) in contents {
            let position = self.position(id);
            let describe =
                |count: usize| format!("{count} items in \"{}\"", position.path.join("/"));
            if position.is_outside {
                let reason = "they are outside the mailbox's folders and were not imported";
                notes.extend(
                    contents
                        .has_user_items
                        .then(|| Remark::new(describe(contents.count()), reason)),
                );
                continue;
            }
            let lost = self.lost_items(id, &contents);
            if lost > 0 {
                problems
                    .push(Remark::new(describe(lost), PstError::Damaged("this part of the file")));
            }
            for (kind, items) in contents.items {
                if position.is_hidden && kind != ItemKind::Mail {
                    let reason = "they are in a folder that Outlook hides, such as its cache of \
                        recipients, and were not imported";
                    notes.push(Remark::new(describe(items.len()), reason));
                    continue;
                }
                let kind = if position.is_deleted { ItemKind::Mail } else { kind };
                let special_use = self.folders.get(&id).and_then(|folder| folder.special_use);
                let folder =
                    arranged.entry((position.path.clone(), kind)).or_insert_with(|| Folder {
                        path: position.path.clone(),
                        kind,
                        special_use: special_use.filter(|_| position.path.len() == 1),
                        items: Vec::new(),
                    });
                folder.items.extend(items);
            }
        }
        arranged.into_values().collect()
    }

    /// Returns the number of a folder's items that cannot be read. The folder's own count can be out
    /// of date, so it matters only if the index is known to be incomplete.
    fn lost_items(&self, id: u32, contents: &FolderContents) -> usize {
        let folder = self.folders.get(&id).filter(|_| !self.is_index_intact);
        let stated = folder.map_or(0, |folder| folder.stated_count);
        stated.saturating_sub(contents.count()).max(contents.unreadable)
    }
}
