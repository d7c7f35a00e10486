//! The set-up status of a configured node, and the OpenAPI document.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use posthouse_api_macros::operation;
use serde::Serialize;
use utoipa::ToSchema;

use crate::HttpContext;

/// The set-up status. This API runs only after the set-up is complete.
#[derive(Serialize, ToSchema)]
pub(crate) struct SetupStatusView {
    /// Always `done`.
    stage: &'static str,
    /// The URL of the sign-in page.
    address: String,
}

/// Reports that the set-up is complete.
#[operation(GET "/setup", Anonymous, tag = "setup")]
async fn setup_state(State(context): State<Arc<HttpContext>>) -> Json<SetupStatusView> {
    Json(SetupStatusView { stage: "done", address: format!("https://{}/", context.host) })
}

/// Returns this OpenAPI document.
#[operation(GET "/openapi.json", Authenticated, tag = "setup",
    responses((status = 200, description = "OpenAPI")))]
async fn openapi_document() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], crate::openapi()).into_response()
}
