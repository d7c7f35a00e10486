//! Calls for the data of a store that belongs to no single mailbox.

use bytes::Bytes;
use posthouse_cluster::Timestamp;

use super::{CallResult, StoreClient, call};
use crate::{Request, Response, SpoolEntry, SpoolId};

impl StoreClient<'_> {
    /// Sends [`Request::Spool`].
    pub async fn spool(
        self,
        after: SpoolId,
        limit: u32,
        due: Option<Timestamp>,
    ) -> CallResult<Vec<SpoolEntry>> {
        let request = Request::Spool { after, limit, due };
        call!(self, request, Response::Spool(entries) => entries)
    }

    /// Sends [`Request::SpoolBody`].
    pub async fn spool_body(self, id: SpoolId) -> CallResult<Bytes> {
        let request = Request::SpoolBody { id };
        call!(self, request, Response::Body(bytes) => bytes)
    }

    /// Sends [`Request::SpoolRetry`].
    pub async fn retry_spooled(self, id: Option<SpoolId>) -> CallResult<()> {
        let request = Request::SpoolRetry { id };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`Request::SpoolRemove`].
    pub async fn remove_spooled(self, id: SpoolId) -> CallResult<()> {
        let request = Request::SpoolRemove { id };
        call!(self, request, Response::Done => ())
    }
}
