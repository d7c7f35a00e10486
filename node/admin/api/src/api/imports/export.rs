//! Exports all users, or the members of a group, as a table that can be imported elsewhere.

use std::{collections::HashMap, sync::Arc};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::UserTable;
use posthouse_directory::{AccountFilter, AccountId, AccountKind, DomainId, Person};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{
    csv,
    table::{COLUMNS, ExportRow, line},
};
use crate::{
    Caller, HttpContext, Problem, api::user_filter::UserFilter, problem::Params, validate,
};

/// The users to export.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct UserExportParams {
    /// Exports only the users of this domain.
    domain: Option<Uuid>,
    /// Exports only the users that the list finds with this text.
    #[serde(default)]
    search: String,
}

/// Exports the users that are visible to the caller as a table.
#[operation(GET "/users/export", SeeAccounts, tag = "users", params(UserExportParams, UserFilter))]
async fn export_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<UserExportParams>,
    Params(filter): Params<UserFilter>,
) -> Result<Json<UserTable>, Problem> {
    let domain = params.domain.map(DomainId);
    if domain.is_some_and(|domain| !caller.can_see(domain)) {
        return Err(Problem::not_found("domain").field("domain"));
    }
    let filter = AccountFilter {
        domain: caller.domain_scope().or(domain),
        contains: params.search.chars().take(validate::MAX_LINE_BYTES).collect(),
        ..filter.to_account_filter(&context, &caller)?
    };
    let task = tokio::task::spawn_blocking(move || table(&context, &caller, &filter));
    Ok(Json(task.await.map_err(|error| Problem::internal(&error.to_string()))?))
}

/// Builds the table, which is slow when there are many users.
fn table(context: &HttpContext, caller: &Caller, filter: &AccountFilter) -> UserTable {
    let groups = groups_by_member(context, caller);
    let (mut table, mut users) = (csv::line(COLUMNS), 0);
    for user in context.directory.list_all(filter) {
        let none = Person::default();
        table.push_str(&line(&ExportRow {
            name: &user.name,
            display_name: &user.display_name,
            description: &user.description,
            addresses: &user.addresses,
            groups: groups.get(&user.id).map_or(&[], Vec::as_slice),
            person: user.user().map_or(&none, |user| &user.person),
        }));
        users += 1;
    }
    UserTable { table, users }
}

/// Returns the names of each account's direct groups. Nested memberships follow from these, and
/// those of dynamic groups from the other columns.
fn groups_by_member(context: &HttpContext, caller: &Caller) -> HashMap<AccountId, Vec<String>> {
    let directory = &context.directory;
    let mut found: HashMap<AccountId, Vec<String>> = HashMap::new();
    let domain = caller.domain_scope();
    let filter = AccountFilter { domain, kind: Some("group"), ..AccountFilter::default() };
    for group in directory.list_all(&filter).filter(|group| !directory.is_dynamic_group(group.id)) {
        let AccountKind::Group(info) = &group.kind else { continue };
        for member in &info.members {
            found.entry(*member).or_default().push(group.name.clone());
        }
    }
    found
}
