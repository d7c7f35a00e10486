//! The attachments of messages, and the photos of contacts.

mod read;
mod write;

pub(crate) use read::{describe, get_attachment, keys, nested_key};
pub(crate) use write::{create_attachment, delete_attachment};
