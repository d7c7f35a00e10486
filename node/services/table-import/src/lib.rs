//! Imports local users, rooms, groups and aliases from a table, and writes such tables. Existing
//! users are skipped unless they are to be updated, so a table can be submitted again.
//!
//! It also reads the tables of a mailing list's members and of a migration's logins.
#![forbid(unsafe_code)]

mod addresses;
mod columns;
mod existing_users;
pub mod export;
mod forwarding;
mod lists;
pub mod login_table;
mod member_columns;
mod member_preview;
pub mod member_table;
mod other_formats;
mod settings;
mod table;
mod user_rows;

use posthouse_accounts::{AccountError, AdminContext, users};
use posthouse_api_types::{ImportInput, ImportReport, ImportRow, InvalidField, RowState};
use posthouse_import::csv;

use self::{lists::ListImporter, table::ImportTable, user_rows::UserImporter};

/// The maximum number of users that one request creates. Password hashing is slow.
const MAX_CREATED_PER_REQUEST: usize = 100;

/// The number of rows after which the task yields to the runtime.
const ROWS_PER_YIELD: usize = 100;

/// An error as the front end presents it to an administrator.
pub struct Explanation {
    /// The input field that caused the error, if any.
    pub field: Option<String>,
    pub message: String,
    pub remedy: String,
}

impl Explanation {
    fn text(&self) -> String {
        format!("{}. {}", self.message, self.remedy).trim_end_matches([' ', '.']).to_owned()
    }
}

/// The front end's wording of errors, so that a row and a single operation report the same text.
pub type Explain = fn(AccountError) -> Explanation;

/// Explains the error of a line. An import never takes an address over.
fn explain_line(explain: Explain, mut error: AccountError) -> Explanation {
    if let AccountError::AddressTaken { remedy, .. } = &mut error {
        "Change the line, or remove the address from its owner first.".clone_into(remedy);
    }
    explain(error)
}

fn invalid(field: &str, message: String) -> AccountError {
    InvalidField::new(field, message).into()
}

/// Validates all rows of a table, or imports the selected ones.
pub async fn import(
    context: &AdminContext,
    input: &ImportInput,
    explain: Explain,
) -> Result<ImportReport, AccountError> {
    if input.make.len() > MAX_CREATED_PER_REQUEST {
        return Err(invalid(
            "make",
            format!("at most {MAX_CREATED_PER_REQUEST} lines can be imported in one request"),
        ));
    }
    let mut table = read_table(&input.text).map_err(|reason| invalid("text", reason))?;
    let domain = users::domain_of(context, input.domain)?;
    let (pending, pending_users, declared) = Default::default();
    let mut lists = ListImporter { context, explain, domain, pending, pending_users, declared };
    lists.merge_aliases(&mut table);
    lists.declare(&table);
    if input.make_groups == Some(true) {
        let found = |name: &str| {
            let (domain, name) = lists.split_name(name, domain)?;
            users::group_named(&context.directory, domain, &name)
        };
        let known = table.lists.len();
        lists::add_missing_groups(&mut table, |name| found(name).is_some());
        lists.add_group_addresses(&mut table, known);
    }
    let importer = UserImporter::new(context, explain, input, &table, domain);
    let mut rows = import_user_rows(input, &table, importer, &mut lists).await;
    rows.extend(import_list_rows(input, &table, &mut lists).await);
    let (unknown_columns, notes) = (table.unknown_columns.clone(), table.notes.clone());
    Ok(ImportReport { unknown_columns, notes, rows })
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
                lists.add_pending_user(user);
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
            rows.push(lists.import(*line, list, !input.make.is_empty()).await);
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
