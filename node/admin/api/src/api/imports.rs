//! Imports local users from a table, which can also be generated from an external directory.
//! Existing users are skipped unless they are to be updated, so a table can be submitted again.

mod addresses;
mod columns;
mod existing_users;
mod export;
mod forwarding;
mod from_directory;
mod lists;
mod login_table;
mod member_columns;
pub(super) mod member_table;
mod migration_users;
mod other_formats;
mod settings;
mod table;
pub(super) mod text;
mod user_rows;

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::users;
use posthouse_api_macros::operation;
use posthouse_api_types::{
    ImportInput, ImportReport, ImportRow, ImportSettings, MAX_BODY, RowState,
};
use posthouse_import::csv;

use self::{lists::ListImporter, table::ImportTable, user_rows::UserImporter};
use crate::{Caller, HttpContext, Input, Problem};

/// The maximum number of users that one request creates. Password hashing is slow.
const MAX_CREATED_PER_REQUEST: usize = 100;

/// The maximum size of a request that contains a table. A file of [`MAX_BODY`] bytes can triple in
/// size when it is converted to UTF-8, and JSON escaping doubles quotation marks and line breaks.
pub(super) const MAX_TABLE_BYTES: usize = 4 * MAX_BODY;

/// The number of rows after which the task yields to the runtime.
const ROWS_PER_YIELD: usize = 100;

/// Validates a table of users and imports the selected rows.
#[operation(POST "/users/import", ChangeAccounts, max_body = MAX_TABLE_BYTES, tag = "users")]
async fn import_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ImportInput>,
) -> Result<Json<ImportReport>, Problem> {
    if input.make.len() > MAX_CREATED_PER_REQUEST {
        return Err(Problem::invalid(
            "make",
            format!("at most {MAX_CREATED_PER_REQUEST} lines can be imported in one request"),
        ));
    }
    let mut table = read_table(&input.text).map_err(|reason| Problem::invalid("text", reason))?;
    let domain = users::domain_of(&context.admin(&caller), input.domain)?;
    let (pending, declared) = Default::default();
    let mut lists = ListImporter { context: &context, caller: &caller, domain, pending, declared };
    lists.declare(&table);
    if input.make_groups == Some(true) {
        let found = |name: &str| {
            let (domain, name) = lists.split_name(name, domain)?;
            users::group_named(&context.directory, domain, &name)
        };
        lists::add_missing_groups(&mut table, |name| found(name).is_some());
    }
    let importer = UserImporter::new(&context, &caller, &input, &table, domain);
    let mut rows = import_user_rows(&input, &table, importer, &mut lists).await;
    rows.extend(import_list_rows(&input, &table, &mut lists).await);
    let (unknown_columns, notes) = (table.unknown_columns.clone(), table.notes.clone());
    Ok(Json(ImportReport { unknown_columns, notes, rows }))
}

/// Parses a file in any of the supported formats.
fn read_table(text: &str) -> Result<ImportTable, String> {
    other_formats::read(text).unwrap_or_else(|| ImportTable::parse(text))
}

/// Validates all users or creates the selected ones. Valid users are recorded in `lists`, so that
/// groups and aliases can refer to them.
async fn import_user_rows<'a>(
    input: &ImportInput,
    table: &'a ImportTable,
    mut importer: UserImporter<'a>,
    lists: &mut ListImporter<'_>,
) -> Vec<ImportRow> {
    let mut rows = Vec::new();
    for user in &table.users {
        if input.make.is_empty() {
            let row = importer.validate(user).await;
            if row.state == RowState::New {
                lists.add_pending(&user.name, &user.addresses, true);
            }
            rows.push(row);
        } else if input.make.contains(&user.line) {
            rows.push(importer.create(user).await);
        }
        if rows.len().is_multiple_of(ROWS_PER_YIELD) {
            tokio::task::yield_now().await;
        }
    }
    rows
}

/// Validates all groups and aliases or creates the selected ones.
async fn import_list_rows(
    input: &ImportInput,
    table: &ImportTable,
    lists: &mut ListImporter<'_>,
) -> Vec<ImportRow> {
    let mut rows = Vec::new();
    for (line, list) in &table.lists {
        if input.make.is_empty() || input.make.contains(line) {
            let (kind, state, problem) = lists.import(list, !input.make.is_empty()).await;
            let (name, display_name) = (list.name.clone(), list.display_name.clone());
            rows.push(ImportRow {
                line: *line,
                kind,
                name,
                display_name,
                state,
                problem,
                settings: ImportSettings::default(),
                warnings: Vec::new(),
                password: None,
            });
            tokio::task::yield_now().await;
        }
    }
    rows
}

/// Parses arbitrary bytes as each kind of table, for fuzzing.
#[doc(hidden)]
pub fn fuzz_table(bytes: &[u8]) {
    if let Ok(found) = posthouse_import::csv::decode(bytes, None, "test") {
        let _ = read_table(&found.text);
        let _ = member_table::MemberTable::parse(&found.text);
        let _ = login_table::LoginTable::parse(&found.text);
    }
}
