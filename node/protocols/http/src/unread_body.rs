//! Discards the rest of a request body that its handler did not read, typically after a 401.
//!
//! With HTTP/2, dropping such a body resets the stream after the response. RFC 9113 §8.1 permits
//! this, but libcurl 7.88 then reports a protocol error instead of the response. With HTTP/1.1, it
//! closes the connection without notice, so the client's next request fails.

use std::{
    future::poll_fn,
    mem,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use axum::{
    body::{Body, Bytes, HttpBody},
    extract::Request,
    http::header::EXPECT,
};
use hyper::body::{Frame, SizeHint};
use tokio::{runtime::Handle, time::timeout};

/// The body is dropped after all if the rest of the body exceeds this size or [`DISCARD_TIMEOUT`].
const MAX_DISCARDED_BYTES: usize = 1024 * 1024;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns a body that is read to its end in the background if it is dropped early.
pub(crate) fn discard_when_dropped(body: Body) -> Body {
    if body.is_end_stream() { body } else { Body::new(DiscardOnDrop(body)) }
}

/// Like [`discard_when_dropped`], for an HTTP/1 request. A client that waits for status 100 must not
/// be invited to send a body that is refused.
pub(crate) fn keep_connection(request: Request) -> Request {
    let is_small = request.body().size_hint().lower() <= MAX_DISCARDED_BYTES as u64;
    let is_under_way = !request.headers().contains_key(EXPECT);
    if is_small && is_under_way { request.map(discard_when_dropped) } else { request }
}

struct DiscardOnDrop(Body);

impl HttpBody for DiscardOnDrop {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        Pin::new(&mut self.0).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

impl Drop for DiscardOnDrop {
    fn drop(&mut self) {
        if !self.0.is_end_stream()
            && let Ok(runtime) = Handle::try_current()
        {
            let body = mem::take(&mut self.0);
            runtime.spawn(async { timeout(DISCARD_TIMEOUT, discard(body)).await });
        }
    }
}

async fn discard(mut body: Body) {
    let mut discarded = 0;
    while discarded <= MAX_DISCARDED_BYTES
        && let Some(Ok(frame)) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await
    {
        discarded += frame.data_ref().map_or(0, Bytes::len);
    }
}
