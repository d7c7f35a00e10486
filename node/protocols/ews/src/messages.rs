//! STUB

mod render;
mod write;

pub(crate) use render::render;
pub(crate) use write::{create, mark_all_items_as_read, mark_as_junk, send_item, update};
