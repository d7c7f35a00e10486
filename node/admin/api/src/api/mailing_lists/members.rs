//! The members of a mailing list, and their import and export as CSV.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use axum::{Json, extract::State};
use posthouse_accounts::groups;
use posthouse_api_macros::operation;
use posthouse_api_types::{
    ListMemberChange, ListMemberPage, ListMemberTable, ListMemberView, MailingListView,
    MemberImportState,
};
use posthouse_directory::{
    AccountId, AccountKind, Change, ListMember, MemberStatus, name::search_form,
};
use posthouse_import::csv;
use posthouse_mta::{List, ListError};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{find, find_modifiable, import, recipient, view};
use crate::{
    Caller, HttpContext, Input, Problem,
    api::{accounts, imports::MAX_TABLE_BYTES},
    problem::{Params, PathParams},
    validate,
};

const STATUSES: [(&str, MemberStatus); 4] = [
    ("subscribed", MemberStatus::Subscribed),
    ("pending", MemberStatus::Pending),
    ("suspended", MemberStatus::Suspended),
    ("unsubscribed", MemberStatus::Unsubscribed),
];

/// The members to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct MemberFilter {
    /// Matches the address, the name or the status, ignoring case.
    #[serde(default)]
    search: String,
    /// The maximum number of members. The default is 200.
    limit: Option<usize>,
}

fn status_name(status: MemberStatus) -> &'static str {
    STATUSES.iter().find(|(_, known)| *known == status).map_or("", |(name, _)| name)
}

/// Returns the members of a list, without its group's members in domains that the caller cannot see.
fn visible_members(
    context: &HttpContext,
    caller: &Caller,
    id: Uuid,
) -> Result<Vec<ListMember>, Problem> {
    let (directory, list) = (&context.directory, find(context, caller, id)?);
    let mut members = list.members()?;
    if caller.domain_scope().is_some() {
        let nested = directory.with_nested_members(&[AccountId(id)]).into_iter();
        let foreign =
            nested.filter_map(|id| directory.account(id)).filter(|one| !caller.can_see(one.domain));
        let addresses = foreign.filter_map(|one| directory.address_of(&one));
        let hidden: HashSet<_> = addresses.map(|address| list.canonical(&address)).collect();
        members.retain(|member| !hidden.contains(&member.address));
    }
    Ok(members)
}

/// Returns the new status of each address that the input names, by canonical address.
fn wanted_members(
    context: &HttpContext,
    caller: &Caller,
    list: &List,
    input: &ListMemberChange,
) -> Result<BTreeMap<String, (String, MemberStatus)>, Problem> {
    let mut wanted = BTreeMap::new();
    for row in import::plan(context, caller, list, &input.csv)?.rows {
        match (row.state, row.status) {
            (MemberImportState::New, Some(status)) => {
                wanted.insert(row.address, (row.name, status));
            }
            (MemberImportState::Bad, _) if input.skip_invalid != Some(true) => {
                return Err(Problem::invalid("csv", format!("line {}: {}", row.line, row.problem)));
            }
            _ => {}
        }
    }
    for address in validate::lines("add", &input.add)? {
        let address = list.canonical(&recipient(context, caller, "add", &address)?);
        wanted.insert(address, (String::new(), MemberStatus::Subscribed));
    }
    for address in validate::lines("remove", &input.remove)? {
        if list.status(&address).is_none() && !list.is_in_group(&address) {
            return Err(Problem::invalid("remove", format!("{address} is not on the list")));
        }
        wanted.insert(list.canonical(&address), (String::new(), MemberStatus::Unsubscribed));
    }
    if wanted.get(&list.address).is_some_and(|(_, status)| *status != MemberStatus::Unsubscribed) {
        return Err(Problem::invalid("add", "a mailing list cannot be its own member"));
    }
    Ok(wanted)
}

/// Lists the members of a mailing list, including those of nested groups.
#[operation(GET "/mailing-lists/{id}/members", SeeAccounts, tag = "groups")]
async fn list_mailing_list_members(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(filter): Params<MemberFilter>,
) -> Result<Json<ListMemberPage>, Problem> {
    let search = search_form(&validate::line("search", &filter.search)?);
    let mut members = visible_members(&context, &caller, id)?;
    members.retain(|one| {
        status_name(one.status).eq_ignore_ascii_case(&search)
            || [&one.address, &one.name].iter().any(|text| search_form(text).contains(&search))
    });
    // Applicants come first, because they await a decision.
    members.sort_by_key(|one| one.status != MemberStatus::Pending);
    let total = members.len();
    let (list, group) = (find(&context, &caller, id)?, context.directory.account(AccountId(id)));
    let direct: HashSet<AccountId> =
        group.iter().flat_map(|one| groups::info(one).members).collect();
    let view = |ListMember { address, name, status }| {
        let owner = context.directory.address_owner(&address);
        let is_direct = owner.is_some_and(|owner| direct.contains(&owner.id));
        let in_nested_group = !is_direct && list.is_in_group(&address);
        ListMemberView { address, name, status, in_nested_group }
    };
    let items = members.into_iter().take(filter.limit.unwrap_or(200)).map(view).collect();
    Ok(Json(ListMemberPage { items, total }))
}

/// Returns all members as a CSV table in which no cell is a formula.
#[operation(GET "/mailing-lists/{id}/members/export", SeeAccounts, tag = "groups")]
async fn export_mailing_list_members(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<ListMemberTable>, Problem> {
    let members = visible_members(&context, &caller, id)?;
    let rows = members.iter().map(|one| [&*one.address, &one.name, status_name(one.status)]);
    let csv = [["Address", "Name", "Status"]].into_iter().chain(rows).map(csv::line).collect();
    Ok(Json(ListMemberTable { csv }))
}

/// Adds and removes members. Users, groups and contacts become members of the list's group, so that
/// the list follows the directory. Only applicants are notified.
#[operation(POST "/mailing-lists/{id}/members", ChangeAccounts, max_body = MAX_TABLE_BYTES,
    tag = "groups")]
async fn change_mailing_list_members(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ListMemberChange>,
) -> Result<Json<MailingListView>, Problem> {
    let list = find_modifiable(&context, &caller, id)?;
    let wanted = wanted_members(&context, &caller, &list, &input)?;
    let new = wanted.keys().filter(|address| list.status(address).is_none()).count();
    if new > 0 && list.members()?.len() + new > List::MAX_MEMBERS {
        return Err(ListError::Full.into());
    }
    let direct: Vec<AccountId> = match &accounts::find(&context, &caller, "group", id)?.kind {
        AccountKind::Group(group) => group.members.clone(),
        _ => Vec::new(),
    };
    let (mut add, mut remove, mut changes) = (Vec::new(), Vec::new(), Vec::new());
    let mut applicants = Vec::new();
    for (address, (name, status)) in &wanted {
        let owner =
            context.directory.address_owner(address).filter(|one| caller.can_see(one.domain));
        match (owner.map(|owner| owner.id), *status) {
            _ if list.status(address) == Some(MemberStatus::Pending) => {
                applicants.push((address, *status == MemberStatus::Subscribed));
            }
            (Some(owner), MemberStatus::Subscribed) => {
                add.extend((!list.is_in_group(address)).then_some(owner));
                changes.extend(list.forget(address));
            }
            (Some(owner), MemberStatus::Unsubscribed) if direct.contains(&owner) => {
                remove.push(owner);
                // Somebody who is also in a nested group must not stay subscribed through it.
                let groups = context.directory.memberships(owner);
                changes.extend(match groups.iter().any(|group| direct.contains(group)) {
                    true => list.set_status(address, name, *status),
                    false => list.forget(address),
                });
            }
            _ => changes.extend(list.set_status(address, name, *status)),
        }
    }
    if !add.is_empty() || !remove.is_empty() {
        changes.push(groups::member_change(&context.admin(&caller), id, &add, &remove)?);
    }
    if changes.is_empty() && applicants.is_empty() {
        posthouse_directory::note_write(posthouse_directory::Writes::Unchanged);
        return view(&context, &*accounts::find(&context, &caller, "group", id)?).map(Json);
    }
    let named: Vec<&str> = wanted.keys().map(String::as_str).take(10).collect();
    let (count, named) = (wanted.len(), named.join(", "));
    changes.push(Change::Audit(format!(
        "mailing list {}: changed {count} members: {named}",
        list.address
    )));
    context.directory.change(caller.actor.clone(), Change::All(changes)).await?;
    for (address, accept) in applicants {
        context.lists.decide_subscription(&list, address, accept).await?;
    }
    let group = accounts::find(&context, &caller, "group", id)?;
    view(&context, &group).map(Json)
}
