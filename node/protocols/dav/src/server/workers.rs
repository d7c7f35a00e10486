//! Runs CPU-intensive work through the calendar service's workers.

use std::sync::Arc;

use posthouse_calendar::MAX_INLINE_BYTES;

use super::{DavContext, error::DavError};

impl DavContext {
    /// Runs `work` inline if it is cheap, and otherwise on a blocking thread as soon as a permit is
    /// available.
    pub(super) async fn compute<T: Send + 'static>(
        self: &Arc<Self>,
        is_cheap: bool,
        work: impl FnOnce(&Self) -> Result<T, DavError> + Send + 'static,
    ) -> Result<T, DavError> {
        let context = self.clone();
        self.service.compute(is_cheap, move |_| work(&context)).await
    }

    /// Parses a request body, on a blocking thread if it is large.
    pub(super) async fn parse_body<T: Send + 'static>(
        self: &Arc<Self>,
        body: &axum::body::Bytes,
        parse: fn(&[u8]) -> Result<T, crate::codec::RequestError>,
    ) -> Result<T, DavError> {
        let body = body.clone();
        self.compute(body.len() <= MAX_INLINE_BYTES, move |_| Ok(parse(&body)?)).await
    }
}
