//! Active Directory support: attribute mapping (MS-ADA1..3) and queries.

mod codec;
mod dirsync;
mod entry;
mod notify;
mod query;
mod reader;

#[cfg(test)]
mod tests;

pub use codec::map;
pub use entry::{Entry, Values, guid_text, split_extended_dn};
pub(crate) use notify::Changes;
use query::{
    ATTRIBUTES, MEMBER_STEP, PHOTO_ATTRIBUTES, accounts_filter, changed_since, extended_dn,
    groups_of_filter, guid_dn, photos_filter, show_deleted, tombstones_filter,
};
pub(crate) use reader::Reader;
