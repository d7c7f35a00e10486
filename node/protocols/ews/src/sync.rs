//! STUB

mod hierarchy;
mod items;

pub(crate) use hierarchy::sync_folder_hierarchy;
pub(crate) use items::sync_folder_items;
