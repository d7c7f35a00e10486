//! The totals of a store, which are used to place replicas and mailboxes.

use super::Store;
use crate::{StoreError, read};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreTotals {
    pub mailboxes: u64,
    /// The total size of all items.
    pub bytes: u64,
    /// The number of spooled messages and held submissions.
    pub spooled: u64,
}

impl Store {
    /// Returns the totals of this replica as of its last applied entry.
    pub async fn totals(&self) -> Result<StoreTotals, StoreError> {
        Ok(self.inner.readers.read(read::totals).await?)
    }
}
