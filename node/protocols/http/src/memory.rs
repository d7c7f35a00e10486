//! Keeps a request's share of the memory budget until its response has left memory.

use std::io;

use axum::{
    body::{Body, HttpBody},
    http::header::CONTENT_LENGTH,
    response::Response,
};
use futures_util::TryStreamExt;
use posthouse_memory::{LARGE_BYTES, in_request, send, take_share};

pub(crate) fn within_budget<E>(
    response: impl Future<Output = Result<Response, E>>,
) -> impl Future<Output = Result<Response, E>> {
    in_request(futures_util::TryFutureExt::map_ok(response, with_share))
}

fn with_share(mut response: Response) -> Response {
    let (share, size) = (take_share(), response.body().size_hint().exact());
    if share.bytes() == 0 || size.is_some_and(|size| size < LARGE_BYTES as u64 / 8) {
        return response;
    }
    if let Some(size) = size {
        response.headers_mut().insert(CONTENT_LENGTH, size.into());
    }
    response.map(|body| {
        Body::from_stream(send(body.into_data_stream().map_err(io::Error::other), share))
    })
}
