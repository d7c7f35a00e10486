//! Connections to the external directories of mapped users, and cached information about them.

use std::sync::Arc;

use tokio::sync::Semaphore;

use super::{Places, ldap::Binder};
use crate::{ground::Ground, pool::Pool, prove::keytab::Keytabs};

pub(crate) struct Directories {
    pub(crate) ground: Arc<Ground>,
    pub(crate) binder: Arc<Binder>,
    /// Cached information about directory entries.
    pub(super) places: Places,
    /// The keytab, for verifying passwords with Kerberos.
    pub(super) keytabs: Arc<Keytabs>,
    /// The pool for calls that wait for a KDC. It is separate so that an unresponsive KDC does not
    /// delay other logins.
    pub(super) kdc: Arc<Pool>,
    /// Allows one lookup at a time of why a directory rejected a password.
    pub(super) looks: Semaphore,
}

impl Directories {
    pub(crate) fn new(ground: Arc<Ground>, keytabs: Arc<Keytabs>, kdc: Arc<Pool>) -> Self {
        let (binder, places, looks) = (Arc::default(), Places::default(), Semaphore::new(1));
        Self { ground, binder, places, keytabs, kdc, looks }
    }
}
