//! Blob upload (RFC 8620 §6.1).

use std::sync::Arc;

use axum::{
    Json,
    body::Body,
    extract::{Path, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_memory::{ReceiveError, receive};
use serde_json::json;

use super::{
    DEFAULT_MEDIA_TYPE, MailAccount, blobs,
    http_error::{HttpError, acquire_permit},
    max_message_size,
};
use crate::{
    codec::MethodError,
    server::{JmapContext, Viewer},
};

pub(super) async fn upload(
    State(context): State<Arc<JmapContext>>,
    viewer: Viewer,
    Path(account): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, HttpError> {
    let account = MailAccount::from_id(&context, &viewer, &account).await?.account;
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    let (max, too_large) = (max_message_size(&context), || {
        HttpError::Limit(StatusCode::PAYLOAD_TOO_LARGE, "maxSizeUpload")
    });
    if text(header::CONTENT_LENGTH).and_then(|length| length.parse::<usize>().ok()) > Some(max) {
        return Err(too_large());
    }
    let busy = |_| HttpError::Limit(StatusCode::TOO_MANY_REQUESTS, "maxConcurrentUpload");
    let _permit = acquire_permit(&context, &viewer, "uploads").await.map_err(busy)?;
    let bytes = receive(body.into_data_stream(), max).await.map_err(|error| match error {
        ReceiveError::TooLarge => too_large(),
        ReceiveError::Interrupted => HttpError::Status(StatusCode::BAD_REQUEST, error.to_string()),
        ReceiveError::Buffer(_) => {
            HttpError::Status(StatusCode::SERVICE_UNAVAILABLE, error.to_string())
        }
    })?;
    let size = bytes.len();
    let id = blobs::store(&context, &viewer, bytes).await.map_err(MethodError::from)?;
    let kind = text(header::CONTENT_TYPE).unwrap_or(DEFAULT_MEDIA_TYPE);
    let response = json!({ "accountId": account.id(), "blobId": id, "type": kind, "size": size });
    Ok((StatusCode::CREATED, Json(response)).into_response())
}
