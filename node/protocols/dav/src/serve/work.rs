//! Runs CPU-intensive work through the calendar service's workers.

use std::sync::Arc;

use posthouse_calendar::LIGHT;

use super::{Context, fault::Fault};

impl Context {
    /// Runs `work` inline if it is cheap, and otherwise on a blocking thread as soon as a permit is
    /// available.
    pub(super) async fn work<T: Send + 'static>(
        self: &Arc<Self>,
        is_light: bool,
        work: impl FnOnce(&Self) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        let context = self.clone();
        self.planner.work(is_light, move |_| work(&context)).await
    }

    /// Parses a request body, on a blocking thread if it is large.
    pub(super) async fn parsed<T: Send + 'static>(
        self: &Arc<Self>,
        body: &axum::body::Bytes,
        parse: fn(&[u8]) -> Result<T, crate::codec::Refused>,
    ) -> Result<T, Fault> {
        let body = body.clone();
        self.work(body.len() <= LIGHT, move |_| Ok(parse(&body)?)).await
    }
}
