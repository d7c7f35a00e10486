//! Imports local users from a table, which can also be generated from an external directory.
//! Existing users are skipped, so a table can be submitted again.

mod columns;
mod csv;
mod export;
mod from_directory;
mod lists;
mod other_formats;
mod table;
mod text;
mod user_rows;

pub(crate) use export::*;
pub(crate) use from_directory::*;
pub(crate) use text::*;

use std::{collections::HashMap, sync::Arc};

use axum::{Json, extract::State};
use posthouse_api_types::MAX_BODY;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use self::{lists::ListImporter, table::ImportTable, user_rows::UserImporter};
use super::users;
use crate::{Caller, HttpContext, Input, Problem};

/// The maximum number of users that one request creates. Password hashing is slow.
const MAX_CREATED_PER_REQUEST: usize = 100;

/// The maximum size of a request that contains a table. A file of [`MAX_BODY`] bytes can triple in
/// size when it is converted to UTF-8, and JSON escaping doubles quotation marks and line breaks.
pub(super) const MAX_TABLE_BYTES: usize = 4 * MAX_BODY;

/// The number of rows after which the task yields to the runtime.
const ROWS_PER_YIELD: usize = 100;

/// A table of users.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ImportInput {
    /// The text of the file. Use `POST /users/import/text` to convert a file that is not UTF-8. The
    /// first line names the columns: Name (required), Password, FullName, Description, MailAddress,
    /// Groups, GivenName, Surname, Title, Department, Company, Office, Phone, Mobile, Fax,
    /// HomePhone and PostalAddress. The column names in exports of other mail servers are also
    /// recognised. The text can also be a table of groups (with Members) or aliases (with Target),
    /// Kerio's `users.cfg`, the output of Zimbra's `zmprov`, a passwd-file, or a Postfix `aliases`
    /// or `virtual` file.
    text: String,
    /// The domain for names that have none. The default is the primary domain.
    #[serde(default)]
    domain: Option<Uuid>,
    /// The template to apply to the new users.
    #[serde(default)]
    template: Option<Uuid>,
    /// The numbers of the rows to import, at most 100 per request. If the list is empty, the table
    /// is only validated.
    #[serde(default)]
    make: Vec<usize>,
    /// Generates a password for each user who has none in the table. It appears only in this
    /// response.
    #[serde(default)]
    generate_passwords: bool,
    /// Creates the missing groups that the Groups column names. They are added as extra rows after
    /// the last one.
    #[serde(default)]
    make_groups: Option<bool>,
}

/// The kind of account in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RowKind {
    /// A user.
    User,
    /// A group.
    Group,
    /// An alias, or a list with external members.
    Alias,
}

/// The import status of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RowState {
    /// The account can be created.
    New,
    /// The account was created by this request.
    Made,
    /// An account with this name already exists.
    Exists,
    /// The account cannot be created.
    Bad,
}

/// A row of the table.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Serialize, ToSchema)]
pub(crate) struct ImportRow {
    /// The spreadsheet row number for a table of users, or a sequence number for other files. Rows
    /// must be imported in this order.
    line: usize,
    /// The kind of account.
    kind: RowKind,
    /// The login name. It includes the domain if that differs from the domain of the import.
    name: String,
    /// The display name.
    display_name: String,
    /// The import status.
    state: RowState,
    /// The reason why the account cannot be created; otherwise empty.
    problem: String,
    /// The generated password. It is present only if the user was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = Password)]
    password: Option<String>,
}

/// The result of validating or importing a table.
#[derive(Serialize, ToSchema)]
pub(crate) struct ImportReport {
    /// The columns that were not recognised and are ignored.
    unknown_columns: Vec<String>,
    /// Notes about the file, one sentence each.
    notes: Vec<String>,
    /// The rows. If `make` was given, only those rows are listed.
    rows: Vec<ImportRow>,
}

/// Validates a table of users and imports the selected rows.
#[utoipa::path(post, path = "/users/import", tag = "users", request_body = ImportInput,
    responses((status = 200, body = ImportReport)))]
pub(crate) async fn import_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ImportInput>,
) -> Result<Json<ImportReport>, Problem> {
    if input.make.len() > MAX_CREATED_PER_REQUEST {
        return Err(Problem::invalid(
            "make",
            format!("at most {MAX_CREATED_PER_REQUEST} lines at a time"),
        ));
    }
    let mut table =
        ImportTable::read(&input.text).map_err(|reason| Problem::invalid("text", reason))?;
    let domain = users::domain_of(&context, &caller, input.domain)?;
    let mut lists =
        ListImporter { context: &context, caller: &caller, domain, pending: HashMap::new() };
    if input.make_groups == Some(true) {
        let found = |name: &str| {
            let (domain, name) = lists.split_name(name, domain)?;
            users::group_named(&context, domain, &name)
        };
        lists::add_missing_groups(&mut table, |name| found(name).is_some());
    }
    let mut importer = UserImporter::new(&context, &caller, &input, &table, domain);
    let mut rows = Vec::new();
    for user in &table.users {
        let (line, display_name) = (user.line, user.display_name.clone());
        let row = |name, state, problem, password| ImportRow {
            line,
            kind: RowKind::User,
            name,
            display_name,
            state,
            problem,
            password,
        };
        if input.make.is_empty() {
            let (name, state, problem) = importer.validate(user).await;
            if state == RowState::New {
                lists.add_pending(&user.name, &user.addresses, true);
            }
            rows.push(row(name, state, problem, None));
        } else if input.make.contains(&user.line) {
            let (name, state, problem, password) = importer.create(user).await;
            rows.push(row(name, state, problem, password));
        }
        if rows.len().is_multiple_of(ROWS_PER_YIELD) {
            tokio::task::yield_now().await;
        }
    }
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
                password: None,
            });
            tokio::task::yield_now().await;
        }
    }
    let (unknown_columns, notes) = (table.unknown_columns.clone(), table.notes.clone());
    Ok(Json(ImportReport { unknown_columns, notes, rows }))
}

/// Parses arbitrary bytes as a user file, for fuzzing.
#[doc(hidden)]
pub fn fuzz_table(bytes: &[u8]) {
    if let Ok(found) = posthouse_import::charset::decode(bytes, None, "test") {
        let _ = ImportTable::read(&found.text);
    }
}
