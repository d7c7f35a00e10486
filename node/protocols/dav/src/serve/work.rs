//! Work that takes processor time.

use std::sync::Arc;

use posthouse_calendar::LIGHT;

use super::{Context, fault::Fault};

impl Context {
    /// Does work in place if it is light, and else when it is its turn.
    pub(super) async fn work<T: Send + 'static>(
        self: &Arc<Self>,
        is_light: bool,
        work: impl FnOnce(&Self) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        let context = self.clone();
        self.planner.work(is_light, move |_| work(&context)).await
    }

    /// The same for what is read from the body of a request.
    pub(super) async fn parsed<T: Send + 'static>(
        self: &Arc<Self>,
        body: &axum::body::Bytes,
        parse: fn(&[u8]) -> Result<T, crate::codec::Refused>,
    ) -> Result<T, Fault> {
        let body = body.clone();
        self.work(body.len() <= LIGHT, move |_| Ok(parse(&body)?)).await
    }
}
