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
use posthouse_api_types::{TABLE_TOO_LARGE, TableReading, TableText};
use posthouse_import::charset;
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{Caller, HttpContext, Problem, problem::Params};

/// Hints for decoding a table.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct DecodeParams {
    /// The charset by its web name, such as `windows-1252` or `macintosh`, or `ibm850`. It is
    /// detected if omitted.
    charset: Option<String>,
    /// The users' domain, which is a hint at their language. The default is the primary domain.
    domain: Option<Uuid>,
}

/// Decodes a file from UTF-8, UTF-16 or a Windows, macOS or DOS code page. This operation changes
/// nothing.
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
    let tld = name.rsplit('.').next().unwrap_or_default();
    let field = if params.charset.is_some() { "charset" } else { "text" };
    let found = charset::decode(&file, params.charset.as_deref(), tld)
        .map_err(|problem| Problem::invalid(field, problem))?;
    let reading = |one: &charset::DecodedText| TableReading {
        charset: one.charset.clone(),
        sample: one.sample(),
    };
    let doubt = match found.alternatives.is_empty() {
        true => Vec::new(),
        false => std::iter::once(&found).chain(&found.alternatives).map(reading).collect(),
    };
    Ok(Json(TableText { text: found.text, charset: found.charset, doubt }))
}
