//! Adds the users in a table to a migration.

use std::{collections::HashMap, sync::Arc};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{MigrationUserPreview, MigrationUserRow, MigrationUserTable};
use posthouse_migration::NewMigrationUser;
use posthouse_table_import::login_table::LoginTable;
use uuid::Uuid;

use super::MAX_TABLE_BYTES;
use crate::{
    Caller, HttpContext, Input, Problem,
    api::{
        migration_users::{address, find_user},
        migrations::migrations,
    },
    problem::PathParams,
};

const UNKNOWN_USER: &str = "the line names no user on this server: create or import the user first";

/// Validates a table of users with their usernames and passwords on the source server, and adds them
/// to a migration. If a line is invalid, no user is added.
#[operation(POST "/migrations/{id}/people/import", Full, max_body = MAX_TABLE_BYTES,
    tag = "migrations")]
async fn import_migration_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MigrationUserTable>,
) -> Result<Json<MigrationUserPreview>, Problem> {
    let migrations = migrations(&context);
    // A preview must also fail if the migration does not exist.
    migrations.users(id)?;
    let table =
        LoginTable::parse(&input.text).map_err(|reason| Problem::invalid("text", reason))?;
    if table.rows.is_empty() {
        return Err(Problem::invalid("text", "the table contains no users"));
    }
    let (preview, users) = plan(&context, table);
    if input.dry_run {
        return Ok(Json(preview));
    }
    if let Some(row) = preview.rows.iter().find(|row| !row.problem.is_empty()) {
        let problem = Problem::invalid("text", format!("line {}: {}", row.line, row.problem));
        return Err(problem.remedy("No users were added."));
    }
    migrations.set_users(caller.actor, id, users).await?;
    Ok(Json(preview))
}

/// Returns the result of each row, and the users of the valid ones.
fn plan(context: &HttpContext, table: LoginTable) -> (MigrationUserPreview, Vec<NewMigrationUser>) {
    let mut rows = Vec::new();
    let mut users = Vec::new();
    let mut lines = HashMap::new();
    for row in table.rows {
        let mut view = MigrationUserRow {
            line: row.line,
            address: String::new(),
            login: String::new(),
            has_password: row.password.is_some(),
            problem: String::new(),
            warning: String::new(),
        };
        match (row.problem, find_user(context, &row.user)) {
            (None, Some(account)) => {
                view.address = address(context, &account);
                view.login.clone_from(&row.login);
                view.warning = match lines.insert(account.id, row.line) {
                    Some(earlier) => format!("the line replaces line {earlier}"),
                    None => row.warning.unwrap_or_default().to_owned(),
                };
                let account = account.id.0;
                users.push(NewMigrationUser { account, login: row.login, password: row.password });
            }
            (problem, _) => view.problem = problem.unwrap_or(UNKNOWN_USER).to_owned(),
        }
        rows.push(view);
    }
    (MigrationUserPreview { unknown_columns: table.unknown_columns, rows }, users)
}
