//! Turns the ids of a request into folders and items that the user may read. Whatever the user may
//! not read is reported as nonexistent.

mod folder;
mod item;

pub(crate) use folder::{
    Folder, distinguished, folder, folder_by_ref, mailbox_address, parent_of, special_folders,
    special_use,
};
pub(crate) use item::{Item, MessageItem, ObjectItem, item, item_among, item_by_ref, items};
