//! Records the requests that must not run twice, so that every node recognises a repetition.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Change, Document, DocumentSpace, Feature};
use posthouse_store::{CallResult, DocumentKeys};
use serde::{Deserialize, Serialize};

use crate::{ConditionalWrite, MailboxDocuments, write::Batch};

/// Says that a node has begun a request.
#[derive(Serialize, Deserialize)]
pub struct RequestReceipt {
    expires: Timestamp,
}

impl Document for RequestReceipt {
    const SPACE: DocumentSpace = DocumentSpace::RequestReceipt;
    type Key = Vec<u8>;
}

impl MailboxDocuments<'_> {
    /// Returns `None` if the owner's requests cannot be recorded.
    fn receipt_key(self, request: &[u8]) -> Option<Vec<u8>> {
        (self.has_mailbox() && self.directory.supports(Feature::RequestReceipts))
            .then(|| [self.owner.0.as_bytes(), request].concat())
    }

    /// Records a request by its hash. Returns `false` if it has a receipt already.
    pub async fn record_request(
        self,
        request: &[u8],
        now: Timestamp,
        lifetime: Duration,
    ) -> CallResult<bool> {
        let Some(key) = self.receipt_key(request) else { return Ok(true) };
        let space = RequestReceipt::SPACE;
        let found = self.select(space, DocumentKeys::Exact(key.clone())).await?;
        if found.get_all::<RequestReceipt>().iter().any(|(_, receipt)| receipt.expires > now) {
            return Ok(false);
        }
        let version = found.iter().next().map_or(0, |(_, expired)| expired.version);
        let expires = now.after(lifetime);
        let value = Some(serde_json::json!(RequestReceipt { expires }).to_string());
        self.write_if(ConditionalWrite { space, key, version, value, expires: Some(expires) }).await
    }

    /// Lets a request that has failed run again.
    pub async fn forget_request(self, request: &[u8]) -> CallResult<()> {
        let Some(key) = self.receipt_key(request) else { return Ok(()) };
        let mut batch = Batch::default();
        self.add(&mut batch, Change::remove::<RequestReceipt>(key))?;
        self.commit(batch).await
    }
}
