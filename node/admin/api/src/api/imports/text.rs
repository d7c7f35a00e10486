//! Decodes a table that may have been saved in any charset.

use std::sync::Arc;

use axum::{
    Json,
    body::Bytes,
    extract::{State, rejection::BytesRejection},
    http::StatusCode,
};
use posthouse_accounts::users;
use posthouse_api_macros::operation;
use posthouse_api_types::{TABLE_TOO_LARGE, TableText};
use posthouse_import::csv;
use posthouse_text::Encoding;
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{Caller, HttpContext, Problem, problem::Params};

/// Hints for decoding a table.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct DecodeParams {
    /// The charset by its web name, such as `windows-1252` or `macintosh`. It is guessed if
    /// omitted. A byte order mark takes precedence.
    charset: Option<String>,
    /// The users' domain, which is a hint at their language. The default is the primary domain.
    domain: Option<Uuid>,
}

/// Returns the charset that the parameter `charset` names.
pub(crate) fn declared_charset(name: Option<&str>) -> Result<Option<&'static Encoding>, Problem> {
    let charset = name.map(posthouse_text::charset).transpose();
    charset.map_err(|error| Problem::invalid("charset", error.to_string()))
}

/// Decodes a file from UTF-8, UTF-16 or a code page. This operation changes nothing.
#[operation(POST "/users/import/text", ChangeAccounts, without_quorum, tag = "users",
    request_body(content_type = "application/octet-stream", content = Vec<u8>))]
async fn table_text(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<DecodeParams>,
    file: Result<Bytes, BytesRejection>,
) -> Result<Json<TableText>, Problem> {
    let file = file.map_err(|rejection| match rejection.status() {
        status @ StatusCode::PAYLOAD_TOO_LARGE => {
            Problem::new(status, "too_large", TABLE_TOO_LARGE)
        }
        status => Problem::new(status, "bad_request", rejection.body_text()),
    })?;
    let domain = users::domain_of(&context.admin(&caller), params.domain)?;
    let domain = context.directory.domains().into_iter().find(|one| one.id == domain);
    let name = domain.map(|domain| domain.name.clone()).unwrap_or_default();
    let found = csv::decode(&file, declared_charset(params.charset.as_deref())?, &name)
        .map_err(|problem| Problem::invalid("text", problem))?;
    Ok(Json(TableText { text: found.text, charset: found.charset, guessed: found.is_guessed }))
}
