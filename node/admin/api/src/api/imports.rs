//! Imports and exports users as tables.

mod export;
mod from_directory;
mod migration_users;
pub(super) mod text;

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::AccountError;
use posthouse_api_macros::operation;
use posthouse_api_types::{ImportInput, ImportReport, MAX_BODY};
use posthouse_table_import::Explanation;

use crate::{Caller, HttpContext, Input, Problem};

/// The maximum size of a request that contains a table. A file of [`MAX_BODY`] bytes can triple in
/// size when it is converted to UTF-8, and JSON escaping doubles quotation marks and line breaks.
pub(super) const MAX_TABLE_BYTES: usize = 4 * MAX_BODY;

/// Validates a table of users and imports the selected rows.
#[operation(POST "/users/import", ChangeAccounts, max_body = MAX_TABLE_BYTES, tag = "users")]
async fn import_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ImportInput>,
) -> Result<Json<ImportReport>, Problem> {
    let report = posthouse_table_import::import(&context.admin(&caller), &input, explain).await?;
    Ok(Json(report))
}

/// Gives an error of a row the wording that the API has for it elsewhere.
fn explain(error: AccountError) -> Explanation {
    let Problem { field, message, remedy, .. } = error.into();
    Explanation { field, message, remedy }
}
