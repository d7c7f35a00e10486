//! The set-up status of a configured node, and the OpenAPI document.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use serde::Serialize;
use utoipa::ToSchema;

use crate::HttpContext;

/// The set-up status. This API runs only after the set-up is complete.
#[derive(Serialize, ToSchema)]
pub(crate) struct SetupDone {
    /// Always `done`.
    stage: &'static str,
    /// The URL of the sign-in page.
    address: String,
}

/// Reports that the set-up is complete.
#[utoipa::path(get, path = "/setup", tag = "setup", responses((status = 200, body = SetupDone)))]
pub(crate) async fn setup_state(State(context): State<Arc<HttpContext>>) -> Json<SetupDone> {
    Json(SetupDone { stage: "done", address: format!("https://{}/", context.host) })
}

/// Returns this OpenAPI document.
#[utoipa::path(get, path = "/openapi.json", tag = "setup", responses((status = 200, description = "OpenAPI")))]
pub(crate) async fn openapi_document() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], super::openapi()).into_response()
}
