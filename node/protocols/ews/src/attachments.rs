//! The attachments of messages and calendar items, and the photos of contacts.

pub(crate) mod photo;
mod read;
mod write;

pub(crate) use read::{Parts, describe, get_attachment, nested_key};
pub(crate) use write::{create_attachment, created_ids, delete_attachment};

use crate::error::Error;

const NO_SUCH_ATTACHMENT: Error = Error::of("ErrorItemNotFound", "The attachment does not exist.");
