//! Connections to the external directories of mapped users, and cached information about them.

use std::sync::Arc;

use tokio::sync::Semaphore;

use super::{EntryCache, ldap::LdapBinder};
use crate::{context::AuthContext, pool::BlockingPool, verify::keytab::KeytabStore};

pub(crate) struct ExternalDirectories {
    pub(crate) ctx: Arc<AuthContext>,
    pub(crate) binder: Arc<LdapBinder>,
    /// Cached information about directory entries.
    pub(super) entry_cache: EntryCache,
    /// The keytab, for verifying passwords with Kerberos.
    pub(super) keytabs: Arc<KeytabStore>,
    /// The pool for calls that wait for a KDC. It is separate so that an unresponsive KDC does not
    /// delay other logins.
    pub(super) kdc_pool: Arc<BlockingPool>,
    /// Allows one lookup at a time of why a directory rejected a password.
    pub(super) diagnosis_permit: Semaphore,
}

impl ExternalDirectories {
    pub(crate) fn new(
        ctx: Arc<AuthContext>,
        keytabs: Arc<KeytabStore>,
        kdc_pool: Arc<BlockingPool>,
    ) -> Self {
        let (binder, entry_cache, diagnosis_permit) =
            (Arc::default(), EntryCache::default(), Semaphore::new(1));
        Self { ctx, binder, entry_cache, keytabs, kdc_pool, diagnosis_permit }
    }
}
