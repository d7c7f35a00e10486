//! Connections to the external directories of mapped users, and cached information about them.

use std::sync::Arc;

use posthouse_directory::{Account, AccountOrigin, SourceSpec};
use posthouse_sources::SourceOptions;
use tokio::sync::Semaphore;

use super::{
    ControllerPool, EntryCache, expiry_warnings::ExpiryWarnings, verify_error::VerifyError,
};
use crate::{blocking_pool::BlockingPool, context::AuthContext, verify::keytab::KeytabStore};

pub(crate) struct ExternalDirectories {
    pub(crate) ctx: Arc<AuthContext>,
    pub(crate) controllers: Arc<ControllerPool>,
    /// Cached information about directory entries.
    pub(super) entry_cache: EntryCache,
    pub(crate) expiry_warnings: ExpiryWarnings,
    /// The keytab, for verifying passwords with Kerberos.
    pub(super) keytabs: Arc<KeytabStore>,
    /// The pool for calls that wait for a KDC. It is separate so that an unresponsive KDC does not
    /// delay other logins.
    pub(super) kdc_pool: Arc<BlockingPool>,
    /// Allows only one lookup at a time to find out why a directory rejected a password.
    pub(super) diagnosis_permit: Semaphore,
}

impl ExternalDirectories {
    pub(crate) fn new(
        ctx: Arc<AuthContext>,
        keytabs: Arc<KeytabStore>,
        kdc_pool: Arc<BlockingPool>,
    ) -> Self {
        let (controllers, entry_cache, diagnosis_permit) =
            (Arc::default(), EntryCache::default(), Semaphore::new(1));
        let expiry_warnings = ExpiryWarnings::default();
        Self { ctx, controllers, entry_cache, expiry_warnings, keytabs, kdc_pool, diagnosis_permit }
    }
}

/// Returns the options that an administrator has configured for a source.
pub(crate) fn source_options(
    ctx: &AuthContext,
    source: &SourceSpec,
) -> Result<SourceOptions, VerifyError> {
    let stored = ctx.directory.get::<SourceOptions>(source.id);
    stored
        .map(Option::unwrap_or_default)
        .map_err(|error| VerifyError::misconfigured(error.to_string()))
}

pub(crate) fn account_source(ctx: &AuthContext, account: &Account) -> Option<Arc<SourceSpec>> {
    let AccountOrigin::Mapped { source, .. } = &account.origin else { return None };
    ctx.directory.sources().into_iter().find(|spec| spec.id == *source)
}
