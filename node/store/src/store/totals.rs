//! Reads the totals of a store.

use super::Store;
use crate::{StoreError, read, status::StoreTotals};

impl Store {
    /// Returns the totals of this replica as of its last applied entry.
    pub async fn totals(&self) -> Result<StoreTotals, StoreError> {
        Ok(self.inner.readers.read(read::totals).await?)
    }
}
