//! Shows how an address is resolved.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_directory::Target;
use posthouse_retention::kept::Former;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::aliases::DeadTarget;
use crate::{Caller, Context, Problem, problem::Params, validate};

/// The address to resolve.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Address {
    /// Any address.
    address: String,
}

/// Where mail for an address goes, and why.
#[derive(Serialize, ToSchema)]
pub(crate) struct ResolutionView {
    /// The address.
    address: String,
    /// Whether the domain is local.
    local_domain: bool,
    /// Whether mail for the address would be accepted.
    accepted: bool,
    /// The final delivery targets.
    targets: Vec<TargetView>,
    /// The resolution steps, in order.
    steps: Vec<StepView>,
    /// The limit that ended the resolution, if one did.
    limit: Option<String>,
    /// The addresses encountered that belonged to removed users with retained mailboxes.
    removed_users: Vec<DeadTarget>,
}

/// One target.
#[derive(Serialize, ToSchema)]
pub(crate) struct TargetView {
    /// The primary address of the mailbox, or the external address.
    address: String,
    /// The user ID, for a local mailbox.
    user: Option<Uuid>,
}

/// One step.
#[derive(Serialize, ToSchema)]
pub(crate) struct StepView {
    /// The address that was looked up.
    address: String,
    /// The result of the lookup.
    found: String,
}

/// Shows step by step where mail for an address is delivered.
#[utoipa::path(get, path = "/resolve", tag = "addresses", params(Address),
    responses((status = 200, body = ResolutionView)))]
pub(crate) async fn resolve_address(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Params(query): Params<Address>,
) -> Result<Json<ResolutionView>, Problem> {
    let address = validate::line("address", &query.address)?;
    if let Some(own) = caller.only_domain() {
        let domain = address.rsplit_once('@').map(|(_, domain)| domain.to_lowercase());
        let ours = context.directory.domains().into_iter().any(|known| {
            known.id == own
                && domain
                    .as_ref()
                    .is_some_and(|name| known.name == *name || known.aliases.contains(name))
        });
        if !ours {
            return Err(Problem::forbidden("you may check addresses of your own domain only"));
        }
    }
    let found = context.directory.resolve(&address);
    let targets: Vec<_> = found.targets.iter().map(|target| view(&context, target)).collect();
    let former = Former::new(&context.directory);
    let met: std::collections::BTreeSet<_> =
        found.steps.iter().map(|step| step.address.clone()).collect();
    let dead = met.into_iter().filter_map(|address| DeadTarget::of(&former, &caller, address));
    Ok(Json(ResolutionView {
        removed_users: dead.filter(|dead| dead.kept_mailbox.is_some()).collect(),
        address,
        local_domain: found.local_domain,
        accepted: found.local_domain && !targets.is_empty(),
        targets,
        steps: found
            .steps
            .into_iter()
            .map(|step| StepView { address: step.address, found: step.found })
            .collect(),
        limit: found.limit,
    }))
}

fn view(context: &Context, target: &Target) -> TargetView {
    match target {
        Target::Mailbox(id) => TargetView {
            address: context
                .directory
                .account(*id)
                .and_then(|account| context.directory.address_of(&account))
                .unwrap_or_default(),
            user: Some(id.0),
        },
        Target::Remote(address) => TargetView { address: address.clone(), user: None },
    }
}
