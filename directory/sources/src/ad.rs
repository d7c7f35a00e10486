//! Active Directory support: attribute mapping (MS-ADA1..3) and queries.

mod account_state;
mod dirsync;
mod entry;
mod mapping;
mod members;
mod notify;
mod purpose;
mod query;
mod reader;
mod unmapped;

#[cfg(test)]
mod tests;

pub(crate) use account_state::{UnreadableStates, is_unreadable};
pub use entry::{AttributeValues, LdapEntry, format_guid, split_extended_dn};
pub use mapping::map_entry;
pub(crate) use members::{OtherEntry, OtherGroup, OtherMember};
pub(crate) use notify::ChangeListener;
use query::{
    ATTRIBUTES, MEMBER_RANGE_SIZE, PHOTO_ATTRIBUTES, accounts_filter, changed_since,
    extended_dn_control, groups_of_filter, guid_dn, photos_filter, show_deleted_control,
    tombstones_filter,
};
pub(crate) use reader::AdReader;
