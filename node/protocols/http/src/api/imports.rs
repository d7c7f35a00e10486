//! Local users made from a table, which may be one of a directory's users. A table may be sent again: who is there already is
//! passed over.

mod columns;
mod csv;
mod export;
mod judge;
mod lists;
mod others;
mod people;
mod table;
mod text;

pub(crate) use export::*;
pub(crate) use people::*;
pub(crate) use text::*;

use std::{collections::HashMap, sync::Arc};

use axum::{Json, extract::State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use self::{judge::Judge, lists::Lists, table::Table};
use super::users;
use crate::{Caller, Context, Input, MAX_BODY, Problem};

/// Most users that are made by one request; hashing a password takes a while.
const MAX_MADE: usize = 100;

/// Largest request with a table in bytes. A file of [`MAX_BODY`] becomes longer on the way: in UTF-8 up to three times, and JSON doubles
/// quotation marks and ends of lines.
pub(super) const MAX_TABLE: usize = 4 * MAX_BODY;

/// Lines after which others get their turn.
const TURN: usize = 100;

/// A table of users.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ImportInput {
    /// The text of the file; `POST /users/import/text` makes it of one that is not UTF-8. The first line names the columns: Name
    /// (needed), Password, FullName, Description, MailAddress, Groups, and GivenName, Surname, Title, Department, Company, Office,
    /// Phone, Mobile, Fax, HomePhone, PostalAddress. Names that exports of other mail servers have for them are known too.
    /// It may also be a table of groups (with Members) or of aliases (with Target), Kerio's `users.cfg`, what Zimbra's `zmprov` prints,
    /// a passwd-file, or `aliases` or `virtual` of Postfix.
    text: String,
    /// Domain of the users whose names have none; the primary one if missing.
    #[serde(default)]
    domain: Option<Uuid>,
    /// Template for them.
    #[serde(default)]
    template: Option<Uuid>,
    /// Lines of the file whose users are made, at most 100 at a time; empty: none are, it is only checked.
    #[serde(default)]
    make: Vec<usize>,
    /// Give a password to those that the table gives none; the answer has it, once.
    #[serde(default)]
    generate_passwords: bool,
    /// Make the groups that the column Groups names and that are not there. They get lines of their own, behind the last.
    #[serde(default)]
    make_groups: Option<bool>,
}

/// What a line is of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RowKind {
    /// A user.
    User,
    /// A group.
    Group,
    /// An alias; also a list with members outside.
    Alias,
}

/// What becomes of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RowState {
    /// It can be made.
    New,
    /// It was made by this request.
    Made,
    /// There is a user of that name already.
    Exists,
    /// It cannot be made.
    Bad,
}

/// A line of the table. Deliberately without Debug.
#[derive(Serialize, ToSchema)]
pub(crate) struct ImportRow {
    /// Line of a table of users, as a spreadsheet counts it; of other files, a number. Lines are to be made in this order.
    line: usize,
    /// What it is.
    kind: RowKind,
    /// Login name; with its domain if that is not the one of the others.
    name: String,
    /// Name as it is shown.
    display_name: String,
    /// What becomes of it.
    state: RowState,
    /// Why it cannot be made; empty otherwise.
    problem: String,
    /// The password that was generated; only when the user was made.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = Password)]
    password: Option<String>,
}

/// What a table holds.
#[derive(Serialize, ToSchema)]
pub(crate) struct ImportReport {
    /// Columns that are not known and not read.
    unknown_columns: Vec<String>,
    /// What stands out, one sentence each.
    notes: Vec<String>,
    /// The lines; only those that were to be made, if some were.
    rows: Vec<ImportRow>,
}

/// Checks a table of users, and makes those of some of its lines.
#[utoipa::path(post, path = "/users/import", tag = "users", request_body = ImportInput,
    responses((status = 200, body = ImportReport)))]
pub(crate) async fn import_users(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(input): Input<ImportInput>,
) -> Result<Json<ImportReport>, Problem> {
    if input.make.len() > MAX_MADE {
        return Err(Problem::invalid("make", format!("at most {MAX_MADE} lines at a time")));
    }
    let mut table = Table::read(&input.text).map_err(|why| Problem::invalid("text", why))?;
    let domain = users::domain_of(&context, &caller, input.domain)?;
    let mut lists = Lists { context: &context, caller: &caller, domain, coming: HashMap::new() };
    if input.make_groups == Some(true) {
        let found = |name: &str| {
            let (domain, name) = lists.place(name, domain)?;
            users::group_named(&context, domain, &name)
        };
        lists::of_column(&mut table, |name| found(name).is_some());
    }
    let mut judge = Judge::new(&context, &caller, &input, &table, domain);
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
            let (name, state, problem) = judge.look(user).await;
            if state == RowState::New {
                lists.expect(&user.name, &user.addresses, true);
            }
            rows.push(row(name, state, problem, None));
        } else if input.make.contains(&user.line) {
            let (name, state, problem, password) = judge.make(user).await;
            rows.push(row(name, state, problem, password));
        }
        if rows.len().is_multiple_of(TURN) {
            tokio::task::yield_now().await;
        }
    }
    for (line, list) in &table.lists {
        if input.make.is_empty() || input.make.contains(line) {
            let (kind, state, problem) = lists.judge(list, !input.make.is_empty()).await;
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

/// Takes any bytes as a file with users. For fuzzing.
#[doc(hidden)]
pub fn fuzz_table(bytes: &[u8]) {
    if let Ok(found) = posthouse_import::charset::read(bytes, None, "test") {
        let _ = Table::read(&found.text);
    }
}
