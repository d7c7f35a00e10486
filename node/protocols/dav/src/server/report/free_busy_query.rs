//! The `free-busy-query` report (RFC 4791 §7.10).

use std::sync::Arc;

use axum::{
    http::header,
    response::{IntoResponse, Response},
};
use posthouse_groupware::{
    filter::TimeRange,
    free_busy::{self, BusyPeriod},
};

use crate::server::{DavContext, error::DavError, view::CollectionView};

/// The longest range of a `free-busy-query`, in seconds.
const MAX_FREE_BUSY_RANGE: i64 = 3 * 366 * 86_400;

impl DavContext {
    pub(super) async fn free_busy_query(
        self: &Arc<Self>,
        view: &CollectionView,
        span: TimeRange,
    ) -> Result<Response, DavError> {
        let span =
            TimeRange { to: span.to.min(span.from.saturating_add(MAX_FREE_BUSY_RANGE)), ..span };
        let text = self.render_free_busy(&self.calendar_free_busy(view, span).await?, span);
        let kind = [(header::CONTENT_TYPE, "text/calendar; charset=utf-8")];
        Ok((kind, text).into_response())
    }

    /// Renders the response to a `free-busy-query` report.
    fn render_free_busy(&self, times: &[BusyPeriod], span: TimeRange) -> String {
        let uid = posthouse_directory::new_id().to_string();
        free_busy::render(
            times,
            span,
            &free_busy::FreeBusyHeader { uid: &uid, now: self.now(), ..Default::default() },
        )
    }
}
