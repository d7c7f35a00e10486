//! What a source may need to know about the mailbox into which it is imported.

use std::sync::Arc;

pub use posthouse_pst::{AddressResolver, TargetUser};

use crate::SourceFolder;

/// The mailbox into which a source is imported.
#[derive(Clone)]
pub struct ImportTarget {
    pub user: TargetUser,
    /// Returns whether an earlier run of this migration has imported a folder. Only the folder's key
    /// and role need to be set.
    pub is_imported: Arc<dyn Fn(&SourceFolder) -> bool + Send + Sync>,
}

impl Default for ImportTarget {
    fn default() -> Self {
        Self { user: TargetUser::default(), is_imported: Arc::new(|_| false) }
    }
}
