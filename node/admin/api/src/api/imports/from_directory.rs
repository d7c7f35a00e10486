//! Converts the users of an external directory to tables, which can be reviewed, edited and
//! imported like any other table.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::DirectoryTable;
use posthouse_sources::read_importable_users;
use posthouse_table_import::export::candidate_tables;

use crate::{
    HttpContext, Input, Problem,
    api::sources::{SourcePreviewInput, sync_error},
};

/// Reads the users of an external directory once and returns them as tables to import. Imported
/// users are local and do not follow later changes in the directory. This operation changes
/// nothing.
#[operation(POST "/users/import/directory", Full, without_quorum, tag = "users")]
async fn directory_table(
    State(context): State<Arc<HttpContext>>,
    Input(input): Input<SourcePreviewInput>,
) -> Result<Json<DirectoryTable>, Problem> {
    let (spec, options, password) = input.resolve(&context)?;
    let domains = context.directory.domains();
    let domain = domains.iter().find(|domain| domain.id == spec.domain);
    let domain = domain.map(|domain| domain.name.as_str()).unwrap_or_default();
    let found = read_importable_users(&spec, &options, domain, &password).await;
    let found = found.map_err(|error| sync_error(error.explain()))?;
    Ok(Json(DirectoryTable {
        tables: candidate_tables(&found.users),
        users: found.users.len(),
        disabled: found.disabled,
        notes: found.warnings,
    }))
}
