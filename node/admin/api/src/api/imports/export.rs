//! Exports all users, or the members of a group, as a table that can be imported elsewhere.

use std::{collections::HashMap, sync::Arc};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::UserTable;
use posthouse_directory::{Account, AccountFilter, AccountId, AccountKind, DomainId, Person};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{
    csv,
    table::{COLUMNS, ExportRow, line},
};
use crate::{Caller, HttpContext, Problem, api::accounts, problem::Params};

/// The users to export.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct UserExportParams {
    /// Exports only the users of this domain.
    domain: Option<Uuid>,
    /// Exports only the members of this group, including nested members.
    group: Option<Uuid>,
}

/// Exports the users that are visible to the caller as a table.
#[operation(GET "/users/export", SeeAccounts, tag = "users")]
async fn export_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<UserExportParams>,
) -> Result<Json<UserTable>, Problem> {
    let group =
        params.group.map(|id| accounts::find(&context, &caller, "group", id)).transpose()?;
    let domain = params.domain.map(DomainId);
    if domain.is_some_and(|domain| !caller.can_see(domain)) {
        return Err(Problem::not_found("domain").field("domain"));
    }
    let task = tokio::task::spawn_blocking(move || table(&context, &caller, domain, group));
    Ok(Json(task.await.map_err(|error| Problem::internal(&error.to_string()))?))
}

/// Builds the table, which is slow when there are many users.
fn table(
    context: &HttpContext,
    caller: &Caller,
    domain: Option<DomainId>,
    group: Option<Arc<Account>>,
) -> UserTable {
    let directory = &context.directory;
    let groups = groups_by_member(context, caller);
    let (mut table, mut users) = (csv::line(COLUMNS), 0);
    for user in directory.users() {
        let is_member = |group: &Arc<Account>| directory.memberships(user.id).contains(&group.id);
        if caller.can_see(user.domain)
            && domain.is_none_or(|domain| domain == user.domain)
            && group.as_ref().is_none_or(is_member)
        {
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
    }
    UserTable { table, users }
}

/// Returns the names of each account's direct groups. Nested memberships follow from these.
fn groups_by_member(context: &HttpContext, caller: &Caller) -> HashMap<AccountId, Vec<String>> {
    let mut found: HashMap<AccountId, Vec<String>> = HashMap::new();
    let mut offset = 0;
    loop {
        let kind = Some("group");
        let domain = caller.domain_scope();
        let page =
            AccountFilter { domain, kind, offset, limit: usize::MAX, ..AccountFilter::default() };
        let (groups, total) = context.directory.list(&page);
        for group in &groups {
            let AccountKind::Group(members) = &group.kind else { continue };
            for member in &members.members {
                found.entry(*member).or_default().push(group.name.clone());
            }
        }
        offset += groups.len();
        if groups.is_empty() || offset >= total {
            return found;
        }
    }
}
