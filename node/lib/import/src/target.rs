//! What a source may need to know about the mailbox into which it is imported.

use std::sync::Arc;

use futures_util::future::BoxFuture;
pub use posthouse_pst::AddressResolver;

use crate::{SourceError, SourceFolder};

/// Returns the resolver for the X.500 addresses of the user's directory, if there is one. It is
/// called once for each PST file, so that a file is converted with one state of the directory.
pub type ResolverLoader =
    Arc<dyn Fn() -> BoxFuture<'static, Result<Option<AddressResolver>, SourceError>> + Send + Sync>;

/// The mailbox into which a source is imported.
#[derive(Clone)]
pub struct ImportTarget {
    /// The owner's addresses. The primary one comes first.
    pub addresses: Vec<String>,
    pub load_resolver: ResolverLoader,
    /// Returns whether an earlier run of this migration has imported a folder. Only the folder's key
    /// and role need to be set.
    pub is_imported: Arc<dyn Fn(&SourceFolder) -> bool + Send + Sync>,
}

impl Default for ImportTarget {
    fn default() -> Self {
        Self {
            addresses: Vec::new(),
            load_resolver: Arc::new(|| Box::pin(async { Ok(None) })),
            is_imported: Arc::new(|_| false),
        }
    }
}
