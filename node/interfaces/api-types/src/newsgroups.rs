//! Public mail folders as NNTP newsgroups.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The newsgroups, and whether they are served.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct NewsgroupList {
    /// The value of the setting `nntp.enabled`.
    pub enabled: bool,
    /// One newsgroup for each public mail folder, sorted by name.
    pub items: Vec<NewsgroupView>,
}

/// A public mail folder and its newsgroup.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct NewsgroupView {
    /// The name of the newsgroup. It is fixed from its first use.
    pub name: String,
    /// The path of the folder within the public folders of its domain.
    pub folder: String,
    /// The number of articles.
    pub articles: u32,
    /// Whether clients may read the group without signing in.
    pub anonymous: bool,
}

/// The options of a newsgroup.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewsgroupInput {
    /// Whether clients may read the group without signing in.
    pub anonymous: bool,
}
