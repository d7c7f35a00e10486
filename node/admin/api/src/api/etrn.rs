//! ETRN polling of servers that queue mail for local domains.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{EtrnServerInput, EtrnServerView, RelayTest};
use posthouse_collection::schedule::PollSchedule;
use posthouse_directory::{Change, EtrnServer, name};
use uuid::Uuid;

use super::relay::{apply_audited, validate_relay};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

fn view((id, etrn): (Uuid, EtrnServer)) -> EtrnServerView {
    let EtrnServer { server, domains, interval_minutes, at, during, description, disabled } = etrn;
    EtrnServerView {
        id,
        server: server.into(),
        domains,
        every: interval_minutes,
        at,
        during,
        description,
        disabled,
    }
}

fn validate_server(
    context: &HttpContext,
    input: EtrnServerInput,
    before: Option<EtrnServer>,
) -> Result<EtrnServer, Problem> {
    let server = validate_relay(context, input.server, before.map(|before| before.server))?;
    let server =
        server.ok_or_else(|| Problem::invalid("host", "the server to poll is required"))?;
    let mut domains = Vec::new();
    for text in input.domains.iter().map(|text| text.trim()).filter(|text| !text.is_empty()) {
        domains.push(name::domain(text).ok_or_else(|| {
            Problem::invalid(
                "domains",
                format!("{text:?} is not a valid domain name, such as example.com"),
            )
        })?);
    }
    if !(1..=EtrnServer::MAX_DOMAINS).contains(&domains.len()) {
        let text = format!(
            "specify 1 to {} domains whose mail the server queues",
            EtrnServer::MAX_DOMAINS
        );
        return Err(Problem::invalid("domains", text));
    }
    let at = input.at;
    let checked =
        PollSchedule { every: input.every, at: &at, during: "" }.validate(&context.directory);
    checked.map_err(|invalid| Problem::invalid(invalid.field, invalid.message))?;
    let during = input.during.trim().to_lowercase();
    if !during.is_empty() && context.directory.time_range(&during)?.is_none() {
        return Err(Problem::invalid("during", format!("there is no schedule named {during}"))
            .remedy("Create it first under System › Networks and schedules.".to_owned()));
    }
    let description = validate::line("description", &input.description)?;
    let (interval_minutes, disabled) = (input.every, input.disabled);
    Ok(EtrnServer { server, domains, interval_minutes, at, during, description, disabled })
}

async fn put(
    context: &HttpContext,
    caller: Caller,
    id: Uuid,
    input: EtrnServerInput,
) -> Result<Json<EtrnServerView>, Problem> {
    let etrn = validate_server(context, input, context.directory.get(id).ok().flatten())?;
    let text = format!("set ETRN polling for {} at {}", etrn.domains.join(", "), etrn.server.host);
    apply_audited(context, caller, Change::put(id, &etrn), text).await?;
    Ok(Json(view((id, etrn))))
}

fn find(context: &HttpContext, id: Uuid) -> Result<EtrnServer, Problem> {
    context.directory.get(id)?.ok_or_else(not_found)
}

fn not_found() -> Problem {
    Problem::not_found("ETRN server")
}

/// Lists the servers that are polled with ETRN.
#[operation(GET "/etrn", Read, tag = "mail")]
async fn list_etrn_servers(State(context): State<Arc<HttpContext>>) -> Json<Vec<EtrnServerView>> {
    Json(context.directory.get_all::<EtrnServer>().into_iter().map(view).collect())
}

/// Adds a server to poll regularly with ETRN.
#[operation(POST "/etrn", Full, tag = "mail", responses((status = 201, body = EtrnServerView)))]
async fn create_etrn_server(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<EtrnServerInput>,
) -> Result<(StatusCode, Json<EtrnServerView>), Problem> {
    let id = posthouse_directory::new_id();
    Ok((StatusCode::CREATED, put(&context, caller, id, input).await?))
}

/// Updates an ETRN server and its schedule.
#[operation(PUT "/etrn/{id}", Full, tag = "mail")]
async fn update_etrn_server(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<EtrnServerInput>,
) -> Result<Json<EtrnServerView>, Problem> {
    // Check only that the entry exists, so that one that cannot be decoded can still be replaced.
    if !context.directory.contains::<EtrnServer>(id) {
        return Err(not_found());
    }
    put(&context, caller, id, input).await
}

/// Removes an ETRN server.
#[operation(DELETE "/etrn/{id}", Full, tag = "mail", responses((status = 204)))]
async fn remove_etrn_server(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let name = match context.directory.get::<EtrnServer>(id) {
        Ok(etrn) => etrn.ok_or_else(not_found)?.server.host,
        Err(_) => id.to_string(),
    };
    let text = format!("removed the ETRN server {name}");
    apply_audited(&context, caller, Change::remove::<EtrnServer>(id), text).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Polls an ETRN server now and returns the SMTP transcript.
#[operation(POST "/etrn/{id}/poll", Full, without_quorum, tag = "mail")]
async fn poll_etrn_server(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RelayTest>, Problem> {
    let poll = context.mta.poll_etrn(find(&context, id)?).await;
    Ok(Json(RelayTest { talk: poll.transcript, problem: poll.problem }))
}
