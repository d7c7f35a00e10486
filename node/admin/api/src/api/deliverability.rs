//! The results of outbound mail for each large provider, the providers' requirements, and the relay
//! host for one provider's mail.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{Deliverability, RelayInput, RelayView, SenderRequirements};
use posthouse_directory::Relay;
use posthouse_health::deliverability;
use posthouse_mta::deliverability::{Provider, pauses};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{
    mail_statistics::check_days,
    queue::retry_all,
    relay::{apply_audited, validate_relay, view},
};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

const DEFAULT_DAYS: u64 = 7;

/// The period to cover.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct DeliverabilityParams {
    /// The number of days up to and including today, at most 366. The default is 7.
    days: Option<u64>,
}

/// Returns what each large provider has accepted, deferred and refused, and the current refusals,
/// pauses, reported failures and listings.
#[operation(GET "/deliverability", Read, tag = "mail")]
async fn get_deliverability(
    State(context): State<Arc<HttpContext>>,
    Params(params): Params<DeliverabilityParams>,
) -> Result<Json<Deliverability>, Problem> {
    let days = check_days(params.days.unwrap_or(DEFAULT_DAYS))?;
    Ok(Json(deliverability::overview(&context.health, days).await))
}

/// Checks SPF, DKIM, DMARC, alignment, TLS, reverse names and block lists for each domain. The DNS
/// lookups can take several seconds.
#[operation(GET "/deliverability/requirements", Read, tag = "mail")]
async fn get_sender_requirements(
    State(context): State<Arc<HttpContext>>,
) -> Json<SenderRequirements> {
    Json(deliverability::requirements(&context.health).await)
}

/// A large provider, whose mail can have a route of its own.
#[derive(Serialize, ToSchema)]
pub(crate) struct RoutableProvider {
    /// The keyword in paths.
    id: String,
    /// The name for display.
    name: String,
}

/// Lists the providers that can have a route. It asks no other node.
#[operation(GET "/deliverability/providers", Read, tag = "mail")]
async fn list_routable_providers() -> Json<Vec<RoutableProvider>> {
    let view = |one: Provider| RoutableProvider { id: one.id().into(), name: one.name().into() };
    Json(Provider::ALL.into_iter().map(view).collect())
}

pub(super) fn find_provider(id: &str) -> Result<Provider, Problem> {
    Provider::from_id(id).ok_or_else(|| {
        let ids = Provider::ALL.map(Provider::id).join(", ");
        Problem::not_found("provider").remedy(format!("Use one of these: {ids}."))
    })
}

/// Returns the relay host for the domains that a provider hosts.
#[operation(GET "/deliverability/routes/{provider}", Full, tag = "mail")]
async fn get_provider_route(
    State(context): State<Arc<HttpContext>>,
    PathParams(provider): PathParams<String>,
) -> Result<Json<RelayView>, Problem> {
    Ok(view(context.directory.provider_relay(find_provider(&provider)?.id())?))
}

/// Sends the mail for all domains that a provider hosts through a relay host, including the mail
/// that is queued. The route takes precedence over the relay host for the sender.
#[operation(PUT "/deliverability/routes/{provider}", Full, tag = "mail")]
async fn set_provider_route(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(provider): PathParams<String>,
    Input(input): Input<RelayInput>,
) -> Result<Json<RelayView>, Problem> {
    let provider = find_provider(&provider)?;
    let before = context.directory.provider_relay(provider.id()).ok().flatten();
    let relay = validate_relay(&context, input, before)?;
    save_route(&context, caller, provider, relay.as_ref()).await?;
    Ok(view(relay))
}

/// Removes a provider's route, so that its mail is sent like any other.
#[operation(DELETE "/deliverability/routes/{provider}", Full, tag = "mail",
    responses((status = 204, description = "Removed")))]
async fn remove_provider_route(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(provider): PathParams<String>,
) -> Result<StatusCode, Problem> {
    save_route(&context, caller, find_provider(&provider)?, None).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn save_route(
    context: &HttpContext,
    caller: Caller,
    provider: Provider,
    relay: Option<&Relay>,
) -> Result<(), Problem> {
    let (id, name) = (provider.id(), provider.name());
    let text = match relay {
        Some(Relay { host, port, .. }) => {
            format!("mail for {name} is sent through the smart host {host}:{port}")
        }
        None if context.directory.provider_relay(id) == Ok(None) => return Ok(()),
        None => format!("removed the route for {name}"),
    };
    apply_audited(context, caller, Relay::set_for_provider(id, relay), text).await?;
    // A retry would end the pauses of all destinations. During a pause, the queue follows a new
    // route by itself.
    if pauses(&context.directory).is_empty()
        && let Err(problem) = retry_all(context).await
    {
        let error = problem.message;
        tracing::warn!(target: "warning", %error, "cannot retry the queue for a new route");
    }
    Ok(())
}
