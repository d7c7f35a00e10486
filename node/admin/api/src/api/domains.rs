//! Mail domain endpoints.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::domain_names;
use posthouse_api_macros::operation;
use posthouse_api_types::{DomainInput, DomainView};
use posthouse_directory::{
    AccountFilter, Change, Domain, DomainId, DomainLimits, LeaverPolicy, name, new_id,
};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{
    Caller, HttpContext, Input, Problem, help_desk,
    problem::{Params, PathParams},
    validate,
};

/// The confirmation of a domain's removal.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct DomainRemovalParams {
    /// Removes the domain although aliases, contacts or forwards refer to addresses in it.
    #[serde(default)]
    force: bool,
}

fn domain_view(context: &HttpContext, domain: &Domain) -> DomainView {
    let listing = AccountFilter { domain: Some(domain.id), limit: 1, ..AccountFilter::default() };
    let limits = context.directory.domain_limits(domain.id).unwrap_or_default();
    DomainView {
        id: domain.id.0,
        name: domain.name.clone(),
        aliases: domain.aliases.clone(),
        primary: domain.primary,
        description: domain.description.clone(),
        accounts: context.directory.list(&listing).1,
        users: context.directory.list(&AccountFilter { kind: Some("user"), ..listing }).1,
        max_users: limits.max_users,
        max_message_bytes: limits.message_bytes,
    }
}

fn validate_domain(input: &DomainInput, id: DomainId) -> Result<Domain, Problem> {
    Ok(Domain {
        id,
        name: validate::line("name", &input.name)?.to_lowercase(),
        aliases: validate::lines("aliases", &input.aliases)?
            .into_iter()
            .map(|alias| alias.to_lowercase())
            .collect(),
        primary: input.primary,
        description: validate::text("description", &input.description)?,
    })
}

/// Refuses a new name of one label, to which no other server can send. A domain alias may be such a
/// name, because local devices write to hosts like `localhost`.
fn check_name_is_qualified(context: &HttpContext, domain: &Domain) -> Result<(), Problem> {
    let Some(host) = name::domain(&domain.name) else { return Ok(()) };
    let is_unchanged = |known: &Arc<Domain>| known.id == domain.id && known.name == host;
    if name::qualified_domain(&host).is_some()
        || context.directory.domains().iter().any(is_unchanged)
    {
        return Ok(());
    }
    Err(Problem::invalid("name", "enter a complete domain name, such as example.com"))
}

pub(super) fn find(
    context: &HttpContext,
    caller: &Caller,
    id: Uuid,
) -> Result<Arc<Domain>, Problem> {
    let id = DomainId(id);
    let mut domains = context.directory.domains().into_iter();
    domains
        .find(|domain| domain.id == id && caller.can_see(id))
        .ok_or_else(|| Problem::not_found("domain"))
}

/// Returns the changes that set a domain's limits and write an audit entry. The list is empty if
/// the limits are unchanged.
fn limit_changes(context: &HttpContext, domain: &Domain, input: &DomainInput) -> Vec<Change> {
    let stored = context.directory.domain_limits(domain.id).ok();
    let before = stored.unwrap_or_default();
    let limits = DomainLimits {
        max_users: input.max_users.or(before.max_users).filter(|max| *max > 0),
        message_bytes: input.max_message_bytes.or(before.message_bytes).filter(|max| *max > 0),
    };
    if stored == Some(limits) || (input.max_users.is_none() && input.max_message_bytes.is_none()) {
        return Vec::new();
    }
    let [users, bytes] = [limits.max_users.map(u64::from), limits.message_bytes]
        .map(|max| max.map_or_else(|| "unlimited".to_owned(), |max| max.to_string()));
    let text =
        format!("set the limits of {}: {users} users, {bytes} bytes per message", domain.name);
    vec![Change::put_unless_default(domain.id, &limits), Change::Audit(text)]
}

async fn put(
    context: &HttpContext,
    caller: &Caller,
    id: DomainId,
    input: &DomainInput,
) -> Result<Json<DomainView>, Problem> {
    let domain = validate_domain(input, id)?;
    check_name_is_qualified(context, &domain)?;
    let limits = limit_changes(context, &domain, input);
    let changes = Change::All([vec![Change::PutDomain(domain)], limits].concat());
    context.directory.change(caller.actor.clone(), changes).await?;
    Ok(Json(domain_view(context, &*find(context, caller, id.0)?)))
}

/// Lists the domains that the caller may see, the primary one first.
#[operation(GET "/domains", SeeAccounts, tag = "domains")]
async fn list_domains(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Json<Vec<DomainView>> {
    let domains = context.directory.domains();
    let seen = domains.iter().filter(|domain| caller.can_see(domain.id));
    Json(seen.map(|domain| help_desk::redact(&caller, domain_view(&context, domain))).collect())
}

/// Returns a domain.
#[operation(GET "/domains/{id}", SeeAccounts, tag = "domains")]
async fn get_domain(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<DomainView>, Problem> {
    Ok(Json(domain_view(&context, &*find(&context, &caller, id)?)))
}

/// Creates a domain.
#[operation(POST "/domains", Full, tag = "domains", responses((status = 201, body = DomainView)))]
async fn create_domain(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<DomainInput>,
) -> Result<(StatusCode, Json<DomainView>), Problem> {
    Ok((StatusCode::CREATED, put(&context, &caller, DomainId(new_id()), &input).await?))
}

/// Updates or renames a domain.
#[operation(PUT "/domains/{id}", Full, tag = "domains")]
async fn update_domain(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<DomainInput>,
) -> Result<Json<DomainView>, Problem> {
    let before = find(&context, &caller, id)?;
    if before.primary && !input.primary {
        return Err(Problem::invalid("primary", "exactly one domain must be the primary domain")
            .remedy("Make another domain the primary domain instead."));
    }
    if !input.force {
        let after = validate_domain(&input, before.id)?;
        domain_names::check_update(&context.admin(&caller), &before, &after).await?;
    }
    put(&context, &caller, before.id, &input).await
}

/// Removes a domain. The domain must have no accounts.
#[operation(DELETE "/domains/{id}", Full, tag = "domains",
    responses((status = 204, description = "Removed")))]
async fn remove_domain(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(removal): Params<DomainRemovalParams>,
) -> Result<StatusCode, Problem> {
    let domain = find(&context, &caller, id)?;
    if !removal.force {
        domain_names::check_removal(&context.admin(&caller), &domain).await?;
    }
    let mut changes = vec![Change::RemoveDomain(domain.id)];
    if context.directory.contains::<posthouse_directory::LeaverSteps>(domain.id) {
        changes.push(Change::remove::<posthouse_directory::LeaverSteps>(domain.id));
    }
    if context.directory.leaver_policy(domain.id) != Ok(LeaverPolicy::default()) {
        changes.push(LeaverPolicy::set(domain.id, None));
    }
    context.directory.change(caller.actor.clone(), Change::All(changes)).await?;
    Ok(StatusCode::NO_CONTENT)
}
