//! The text of a table that may have been saved in any code page.

use std::sync::Arc;

use axum::{Json, body::Bytes, extract::State};
use posthouse_import::charset;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use crate::{Caller, Context, Problem, api::users, problem::Params};

/// How a table was saved.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Saved {
    /// Its code page, by the name that the web has for it: `windows-1252`, `macintosh`; also `ibm850`. Recognised if missing.
    charset: Option<String>,
    /// Domain of the users, which is a hint at their language; the primary one if missing.
    domain: Option<Uuid>,
}

/// What a code page makes of a table.
#[derive(Serialize, ToSchema)]
pub(crate) struct TableReading {
    /// The code page.
    charset: String,
    /// Some of the words that depend on it.
    sample: String,
}

/// The text of a table.
#[derive(Serialize, ToSchema)]
pub(crate) struct TableText {
    /// The text; for `POST /users/import`.
    text: String,
    /// The code page that it was read in.
    charset: String,
    /// Where several code pages are as likely, what each makes of it: somebody has to say which is right.
    doubt: Vec<TableReading>,
}

/// Reads a file as text: UTF-8, UTF-16, and the code pages of Windows, macOS and DOS. Writes nothing.
#[utoipa::path(post, path = "/users/import/text", tag = "users", params(Saved),
    request_body(content_type = "application/octet-stream", content = Vec<u8>),
    responses((status = 200, body = TableText)))]
pub(crate) async fn table_text(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Params(saved): Params<Saved>,
    file: Bytes,
) -> Result<Json<TableText>, Problem> {
    let domain = users::domain_of(&context, &caller, saved.domain)?;
    let domain = context.directory.domains().into_iter().find(|one| one.id == domain);
    let name = domain.map(|domain| domain.name.clone()).unwrap_or_default();
    let tld = name.rsplit('.').next().unwrap_or_default();
    let field = if saved.charset.is_some() { "charset" } else { "text" };
    let found = charset::read(&file, saved.charset.as_deref(), tld)
        .map_err(|problem| Problem::invalid(field, problem))?;
    let reading = |one: &charset::Reading| TableReading {
        charset: one.charset.clone(),
        sample: one.sample(),
    };
    let doubt = match found.others.is_empty() {
        true => Vec::new(),
        false => std::iter::once(&found).chain(&found.others).map(reading).collect(),
    };
    Ok(Json(TableText { text: found.text, charset: found.charset, doubt }))
}
