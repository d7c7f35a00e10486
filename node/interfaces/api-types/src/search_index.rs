//! The search indexes of mailboxes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The result of a request to rebuild the search index of a mailbox.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SearchIndexRebuild {
    /// The nodes that have discarded their index.
    pub nodes: Vec<String>,
    /// The nodes that did not respond or could not discard their index. Repeat the request later.
    pub failed: Vec<String>,
}
