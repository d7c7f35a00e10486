//! Copies a request body while its handler reads it. Reading it in advance would change the
//! handler's limits and its response to `Expect: 100-continue`.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use axum::body::{Body, Bytes, HttpBody};
use hyper::body::{Frame, SizeHint};
use parking_lot::Mutex;

use super::MAX_PARSED_BYTES;

#[derive(Default)]
pub(super) struct BodyCopy {
    /// The number of bytes that the handler has read.
    pub(super) size: usize,
    /// At most [`MAX_PARSED_BYTES`] of them.
    pub(super) bytes: Vec<u8>,
}

pub(super) fn copy_into(body: Body, copy: Arc<Mutex<BodyCopy>>) -> Body {
    Body::new(CopyingBody { body, copy })
}

struct CopyingBody {
    body: Body,
    copy: Arc<Mutex<BodyCopy>>,
}

impl HttpBody for CopyingBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let next = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &next
            && let Some(data) = frame.data_ref()
        {
            let mut copy = self.copy.lock();
            copy.size += data.len();
            if copy.size <= MAX_PARSED_BYTES {
                copy.bytes.extend_from_slice(data);
            }
        }
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
