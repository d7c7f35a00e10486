//! STUB

mod read;
mod write;

pub(crate) use read::get_attachment;
pub(crate) use write::{create_attachment, delete_attachment};
