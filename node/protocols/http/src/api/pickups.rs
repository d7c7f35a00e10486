//! ETRN polling of servers that queue mail for local domains.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_directory::{Pickup, name};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::relay::{RelayInput, RelayView, keep};
use crate::{Caller, Context, Input, Problem, RelayTest, problem::At, validate};

/// A server that is polled with ETRN, and its schedule.
#[derive(Serialize, ToSchema)]
pub(crate) struct PickupView {
    /// The ID of the entry.
    id: Uuid,
    /// The server.
    server: RelayView,
    /// The domains whose queued mail is requested.
    domains: Vec<String>,
    /// The polling interval in minutes.
    every: u32,
    /// The name of the time range in which the server is polled; empty for always.
    during: String,
    /// A description for administrators.
    description: String,
    /// Whether polling is disabled.
    disabled: bool,
}

/// A server to poll with ETRN.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PickupInput {
    /// The server.
    server: RelayInput,
    /// The domains whose queued mail is requested.
    domains: Vec<String>,
    /// The polling interval in minutes.
    #[serde(default = "often")]
    every: u32,
    /// The name of the time range in which the server is polled; empty for always.
    #[serde(default)]
    during: String,
    /// A description for administrators.
    #[serde(default)]
    description: String,
    /// Whether polling is disabled.
    #[serde(default)]
    disabled: bool,
}

fn often() -> u32 {
    15
}

fn view((id, pickup): (Uuid, Pickup)) -> PickupView {
    let Pickup { server, domains, every, during, description, disabled } = pickup;
    PickupView { id, server: server.into(), domains, every, during, description, disabled }
}

impl PickupInput {
    fn check(self, context: &Context, before: Option<Pickup>) -> Result<Pickup, Problem> {
        let server = self.server.relay(context, before.map(|before| before.server))?;
        let server = server.ok_or_else(|| Problem::invalid("host", "which server is asked?"))?;
        let mut domains = Vec::new();
        for text in self.domains.iter().map(|text| text.trim()).filter(|text| !text.is_empty()) {
            domains.push(name::domain(text).ok_or_else(|| {
                Problem::invalid("domains", format!("{text:?} is no domain such as example.com"))
            })?);
        }
        if !(1..=Pickup::MAX_DOMAINS).contains(&domains.len()) {
            let text =
                format!("name the domains whose mail waits there, {} at most", Pickup::MAX_DOMAINS);
            return Err(Problem::invalid("domains", text));
        }
        if !(1..=24 * 60).contains(&self.every) {
            return Err(Problem::invalid("every", "between 1 and 1440 minutes"));
        }
        let during = self.during.trim().to_lowercase();
        if !during.is_empty() && context.directory.time_range(&during).is_none() {
            return Err(Problem::invalid("during", format!("there are no times called {during}"))
                .remedy("Give them a name on the page Networks and times first.".to_owned()));
        }
        let description = validate::line("description", &self.description)?;
        let (every, disabled) = (self.every, self.disabled);
        Ok(Pickup { server, domains, every, during, description, disabled })
    }
}

async fn put(
    context: &Context,
    caller: Caller,
    id: Uuid,
    input: PickupInput,
) -> Result<Json<PickupView>, Problem> {
    let pickup = input.check(context, context.directory.pickup(id))?;
    let text = format!("mail of {} waits at {}", pickup.domains.join(", "), pickup.server.host);
    keep(context, caller, Pickup::set(id, Some(&pickup)), text).await?;
    Ok(Json(view((id, pickup))))
}

fn find(context: &Context, id: Uuid) -> Result<Pickup, Problem> {
    context.directory.pickup(id).ok_or_else(|| Problem::not_found("server where mail waits"))
}

/// Lists the servers that are polled with ETRN.
#[utoipa::path(get, path = "/pickups", tag = "mail", responses((status = 200, body = [PickupView])))]
pub(crate) async fn list_pickups(State(context): State<Arc<Context>>) -> Json<Vec<PickupView>> {
    Json(context.directory.pickups().into_iter().map(view).collect())
}

/// Adds a server to poll regularly with ETRN.
#[utoipa::path(post, path = "/pickups", tag = "mail", request_body = PickupInput,
    responses((status = 201, body = PickupView)))]
pub(crate) async fn create_pickup(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(input): Input<PickupInput>,
) -> Result<(StatusCode, Json<PickupView>), Problem> {
    let id = posthouse_directory::fresh_id();
    Ok((StatusCode::CREATED, put(&context, caller, id, input).await?))
}

/// Updates an ETRN server and its schedule.
#[utoipa::path(put, path = "/pickups/{id}", tag = "mail", params(("id" = Uuid, Path)),
    request_body = PickupInput, responses((status = 200, body = PickupView)))]
pub(crate) async fn update_pickup(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<PickupInput>,
) -> Result<Json<PickupView>, Problem> {
    find(&context, id)?;
    put(&context, caller, id, input).await
}

/// Removes an ETRN server.
#[utoipa::path(delete, path = "/pickups/{id}", tag = "mail", params(("id" = Uuid, Path)),
    responses((status = 204)))]
pub(crate) async fn remove_pickup(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<StatusCode, Problem> {
    let text = format!("{} is not asked for mail any more", find(&context, id)?.server.host);
    keep(&context, caller, Pickup::set(id, None), text).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Polls an ETRN server now and returns the SMTP transcript.
#[utoipa::path(post, path = "/pickups/{id}/ask", tag = "mail", params(("id" = Uuid, Path)),
    responses((status = 200, body = RelayTest)))]
pub(crate) async fn ask_pickup(
    State(context): State<Arc<Context>>,
    At(id): At<Uuid>,
) -> Result<Json<RelayTest>, Problem> {
    Ok(Json(context.mail.pick_up(find(&context, id)?).await))
}
