//! SyncFolderHierarchy and SyncFolderItems. A sync state holds the client's whole position, so the
//! server stores nothing, and the state is valid on every node and after a mailbox move.

mod hierarchy;
mod items;

pub(crate) use hierarchy::sync_folder_hierarchy;
pub(crate) use items::sync_folder_items;
