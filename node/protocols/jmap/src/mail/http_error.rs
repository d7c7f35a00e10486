//! The errors of the routes outside the API endpoint, and the concurrency limit of those routes.

use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use tokio::sync::OwnedSemaphorePermit;

use super::PERMIT_TIMEOUT;
use crate::{
    codec::{MethodError, RequestError, limits},
    server::{JmapContext, Viewer, problem_response},
};

/// An error response from a route outside the API endpoint.
pub(super) enum HttpError {
    Status(StatusCode, String),
    Limit(StatusCode, &'static str),
}

impl HttpError {
    /// Returns the 404 error. It is identical for resources that do not exist and for resources
    /// that are not shared.
    pub(super) fn not_found() -> Self {
        Self::Status(StatusCode::NOT_FOUND, "not found".into())
    }
}

impl From<MethodError> for HttpError {
    fn from(error: MethodError) -> Self {
        let status = match error.kind {
            "accountNotFound" => return Self::not_found(),
            "serverUnavailable" => StatusCode::SERVICE_UNAVAILABLE,
            "requestTooLarge" => StatusCode::PAYLOAD_TOO_LARGE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::Status(status, error.description)
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        match self {
            Self::Status(status, detail) => problem_response(status, &detail),
            Self::Limit(status, name) => {
                let body =
                    RequestError::Limit(name).to_problem_details(status.as_u16()).to_string();
                (status, [(header::CONTENT_TYPE, "application/problem+json")], body).into_response()
            }
        }
    }
}

pub(super) async fn acquire_permit(
    context: &JmapContext,
    viewer: &Viewer,
    operation: &'static str,
) -> Result<OwnedSemaphorePermit, HttpError> {
    let permit = context
        .shared
        .limiter
        .acquire(viewer.id(), (operation, limits::MAX_CONCURRENT), PERMIT_TIMEOUT)
        .await;
    permit.ok_or_else(|| {
        HttpError::Status(StatusCode::TOO_MANY_REQUESTS, format!("too many concurrent {operation}"))
    })
}
