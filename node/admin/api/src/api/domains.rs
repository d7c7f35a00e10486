//! Mail domain endpoints.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{DomainInput, DomainView};
use posthouse_directory::{AccountFilter, Change, Domain, DomainId, LeaverPolicy, new_id};
use uuid::Uuid;

use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

fn domain_view(context: &HttpContext, domain: &Domain) -> DomainView {
    let listing = AccountFilter { domain: Some(domain.id), limit: 1, ..AccountFilter::default() };
    DomainView {
        id: domain.id.0,
        name: domain.name.clone(),
        aliases: domain.aliases.clone(),
        primary: domain.primary,
        description: domain.description.clone(),
        accounts: context.directory.list(&listing).1,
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

async fn put(
    context: &HttpContext,
    caller: &Caller,
    domain: Domain,
) -> Result<Json<DomainView>, Problem> {
    let id = domain.id.0;
    context.directory.change(caller.actor.clone(), Change::PutDomain(domain)).await?;
    Ok(Json(domain_view(context, &*find(context, caller, id)?)))
}

/// Lists the domains that the caller may see, the primary one first.
#[operation(GET "/domains", SeeAccounts, tag = "domains")]
async fn list_domains(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Json<Vec<DomainView>> {
    let domains = context.directory.domains();
    let seen = domains.iter().filter(|domain| caller.can_see(domain.id));
    Json(seen.map(|domain| domain_view(&context, domain)).collect())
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
    let domain = validate_domain(&input, DomainId(new_id()))?;
    Ok((StatusCode::CREATED, put(&context, &caller, domain).await?))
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
    put(&context, &caller, validate_domain(&input, before.id)?).await
}

/// Removes a domain. The domain must have no accounts.
#[operation(DELETE "/domains/{id}", Full, tag = "domains",
    responses((status = 204, description = "Removed")))]
async fn remove_domain(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let domain = find(&context, &caller, id)?;
    let mut changes = vec![Change::RemoveDomain(domain.id)];
    if context.directory.leaver_policy(domain.id) != Ok(LeaverPolicy::default()) {
        changes.push(LeaverPolicy::set(domain.id, None));
    }
    context.directory.change(caller.actor.clone(), Change::All(changes)).await?;
    Ok(StatusCode::NO_CONTENT)
}
