//! Mailing lists, their members and the public folders of groups.

use posthouse_directory::{MailingList, MemberStatus};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{AccountInput, AccountView};

/// A mailing list. It is a group, so `DELETE /groups/{id}` removes it.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailingListView {
    #[serde(flatten)]
    pub account: AccountView,
    pub options: MailingList,
    /// The number of addresses that receive posts.
    pub member_count: usize,
    /// The page on which people subscribe and unsubscribe.
    pub subscription_url: String,
}

/// The mailing lists that the caller can see, sorted by address.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailingListPage {
    pub items: Vec<MailingListView>,
    pub total: usize,
}

/// A new or changed mailing list. The name is the local part of its address and cannot be changed.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailingListInput {
    #[serde(flatten)]
    pub account: AccountInput,
    #[serde(default)]
    pub options: MailingList,
}

/// An address on a mailing list.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ListMemberView {
    pub address: String,
    /// The full name, which may be empty.
    pub name: String,
    pub status: MemberStatus,
    /// Whether the address is on the list only as a member of a nested group.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_nested_group: bool,
}

/// The members of a mailing list, sorted by address.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ListMemberPage {
    pub items: Vec<ListMemberView>,
    /// The number of matching members.
    pub total: usize,
}

/// A change of the members. Adding also resumes a suspended member and approves a pending one, and
/// removing also rejects a pending one. If one address is invalid, nothing is changed.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ListMemberChange {
    /// The addresses to add.
    pub add: Vec<String>,
    /// The addresses to remove.
    pub remove: Vec<String>,
    /// A CSV table of members to add, with the columns address, name and status. Only the address
    /// is required. Addresses that the list already knows keep their status.
    pub csv: String,
    /// Skips the lines of `csv` that the preview reports as `bad`, instead of refusing the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skip_invalid: Option<bool>,
}

/// What an import does with a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MemberImportState {
    /// The address is added.
    New,
    /// The list already knows the address, which keeps its status.
    Exists,
    /// An earlier line has the same address.
    Duplicate,
    /// The address is not added, because the table marks it as unsubscribed.
    OptedOut,
    /// The line cannot be imported.
    Bad,
}

/// A line of a member table.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MemberImportRow {
    /// The line or spreadsheet row.
    pub line: usize,
    /// The address, which is empty if the line cannot be read.
    pub address: String,
    pub name: String,
    /// The status according to the table.
    pub status: Option<MemberStatus>,
    pub state: MemberImportState,
    /// The reason why the line needs attention; otherwise empty.
    pub problem: String,
}

/// The result that the import of a member table would have.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MemberImportPreview {
    /// The titles of the columns that were not recognised.
    pub unknown_columns: Vec<String>,
    pub rows: Vec<MemberImportRow>,
}

/// The members of a mailing list as a CSV table.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ListMemberTable {
    pub csv: String,
}

/// A moderator's decision.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ModerationInput {
    pub approve: bool,
}

/// The public folder that receives the mail of a group, or archives the posts of a mailing list.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GroupFolderForm {
    /// The name of a public mail folder of the group's domain, such as `Lists/News`. It is empty
    /// if the group has no folder.
    pub folder: String,
}
