//! The keytab, which is uploaded once, stored encrypted in the replicated directory and loaded by
//! every node.

mod file;
pub(crate) mod parse;
mod store;

pub(crate) use file::KeytabFile;
pub(crate) use parse::{Keytab, KeytabEntry, etype_name};
pub(crate) use store::KeytabStore;
