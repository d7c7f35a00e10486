//! The interface to the synchronisation of external directories.

use posthouse_api_types::{SourceEntryPreview, SourcePreview, SourceReport};
use posthouse_cluster::env::BoxFuture;
use posthouse_directory::{SourceId, SourceSpec};
use posthouse_sources::SourceOptions;

/// Operations on a source other than changing its settings.
pub trait SourceControl: Send + Sync {
    /// Reads the source that `spec` describes and reports what would be mapped, without changing
    /// anything. The error message is meant for the administrator.
    fn preview(
        &self,
        spec: SourceSpec,
        options: SourceOptions,
        password: String,
    ) -> BoxFuture<Result<SourcePreview, String>>;
    /// Reads one entry by login name, address, name or distinguished name and reports how it would
    /// be mapped, without changing anything. Returns `None` if no such entry would be mapped.
    fn preview_entry(
        &self,
        spec: SourceSpec,
        options: SourceOptions,
        password: String,
        entry: String,
    ) -> BoxFuture<Result<Option<SourceEntryPreview>, String>>;
    /// Synchronises the source now.
    fn sync(&self, id: SourceId) -> BoxFuture<Result<SourceReport, String>>;
    /// Allows more removals than the threshold for one sync, and synchronises the source now.
    fn confirm_removals(&self, id: SourceId) -> BoxFuture<Result<SourceReport, String>>;
}
