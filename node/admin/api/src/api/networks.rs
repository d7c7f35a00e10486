//! Named network groups, which settings refer to as `@name`.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{NetworkGroupInput, NetworkGroupView, NetworkGroups};
use posthouse_directory::{Change, NetworkGroup, network_group_names};

use crate::{Caller, HttpContext, Input, Problem, admin_networks, problem::PathParams, validate};

/// Checks that a list of networks is well-formed and that all groups in it exist.
pub(super) fn check(context: &HttpContext, networks: &str) -> Result<(), Problem> {
    network_group_names(networks).map_err(|error| Problem::invalid("networks", &error))?;
    match context.directory.find_unknown_network_group(networks) {
        Some(name) => {
            Err(Problem::invalid("networks", format!("there is no network group @{name}"))
                .remedy("Create it first under System › Networks and schedules.".to_owned()))
        }
        None => Ok(()),
    }
}

fn uses(context: &HttpContext, name: &str) -> Vec<String> {
    let of_mail = posthouse_filter::rules::network_group_references(&context.directory, name);
    [context.directory.network_group_references(name), of_mail].concat()
}

fn view(context: &HttpContext, name: String, group: NetworkGroup) -> NetworkGroupView {
    let used_by = uses(context, &name);
    NetworkGroupView { name, networks: group.networks, description: group.description, used_by }
}

/// Lists the network groups.
#[operation(GET "/networks", Read, tag = "settings")]
async fn list_networks(State(context): State<Arc<HttpContext>>) -> Json<NetworkGroups> {
    let groups = context.directory.network_groups().into_iter();
    Json(NetworkGroups { items: groups.map(|(name, group)| view(&context, name, group)).collect() })
}

/// Creates or replaces a network group.
#[operation(PUT "/networks/{name}", Full, tag = "settings")]
async fn put_networks(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(name): PathParams<String>,
    Input(input): Input<NetworkGroupInput>,
) -> Result<Json<NetworkGroupView>, Problem> {
    let name = name.trim_start_matches('@').to_lowercase();
    if !NetworkGroup::is_valid_name(&name) {
        return Err(Problem::invalid(
            "name",
            "the name may contain only letters, digits, hyphens, underscores and dots",
        ));
    }
    let networks = validate::line("networks", &input.networks)?;
    check(&context, &networks)?;
    admin_networks::check_new_group(&context.directory, &caller, &name, &networks)?;
    let description = validate::line("description", &input.description)?;
    let group = NetworkGroup { networks, description };
    context.directory.change(caller.actor, Change::put(name.clone(), &group)).await?;
    Ok(Json(view(&context, name, group)))
}

/// Removes a network group. The group must not be in use.
#[operation(DELETE "/networks/{name}", Full, tag = "settings", responses((status = 204)))]
async fn remove_networks(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(name): PathParams<String>,
) -> Result<StatusCode, Problem> {
    if context.directory.network_group(&name) == Ok(None) {
        return Err(Problem::not_found("network group"));
    }
    let uses = uses(&context, &name);
    if !uses.is_empty() {
        let text =
            format!("the network group is used by {}: remove it there first", uses.join(", "));
        return Err(Problem::invalid("name", &text));
    }
    context
        .directory
        .change(caller.actor, Change::remove::<NetworkGroup>(name.to_lowercase()))
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
