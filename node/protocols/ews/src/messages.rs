//! Reads, writes and sends messages.

pub(crate) mod compose;
pub(crate) mod draft;
mod post;
mod properties;
mod read_ahead;
mod render;
mod write;

pub(crate) use properties::{Source, mailbox, mime_content, without_repeated_recipients};
pub(crate) use read_ahead::{ReadAhead, read_ahead};
pub(crate) use render::{read, render};
pub(crate) use write::{create, mark_all_items_as_read, mark_as_junk, send_item, update};
