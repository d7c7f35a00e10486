//! Endpoints that decide when queued mail is sent: the hold, the sending window and the forwarding
//! mode of split domains.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{ForwardingForm, SendingPatch, SendingView, SplitDomainForwardingMode};
use posthouse_directory::Change;
use posthouse_mta::queue::{
    ForwardingMode, ForwardingPolicy, OutboundPolicy, SendingGate, flush_change,
};
use uuid::Uuid;

use super::queue_stores;
use crate::{
    Caller, HttpContext, Input, Problem,
    api::{domains, relay::apply_audited},
    problem::PathParams,
    validate,
};

pub(super) fn gate(context: &HttpContext) -> SendingGate<'_> {
    SendingGate::load(&context.directory, context.env.clock.now())
}

fn is_held(context: &HttpContext) -> bool {
    OutboundPolicy::load(&context.directory).is_ok_and(|policy| policy.held)
}

/// Returns the policies that refer to a schedule.
pub(in crate::api) fn users_of_schedule(context: &HttpContext, name: &str) -> Vec<String> {
    let (directory, name) = (&context.directory, name.to_lowercase());
    let is_window = OutboundPolicy::load(directory).is_ok_and(|policy| policy.schedule == name);
    let split_domains = directory.domains().into_iter().filter_map(|domain| {
        let policy = directory.get::<ForwardingPolicy>(domain.id).ok()??;
        (policy.schedule == name).then(|| format!("forwarding for {}", domain.name))
    });
    let moves = directory.text(posthouse_directory::key::SITE_MOVE_SCHEDULE);
    let moves = (moves.trim().to_lowercase() == name).then(|| "moves between sites".to_owned());
    split_domains.chain(is_window.then(|| "the sending window".to_owned())).chain(moves).collect()
}

/// Returns the stored form of the name of an existing schedule.
pub(in crate::api) fn existing_schedule(
    context: &HttpContext,
    name: &str,
) -> Result<String, Problem> {
    let name = validate::line("schedule", name)?.to_lowercase();
    match context.directory.time_range(&name)? {
        Some(_) => Ok(name),
        None => Err(Problem::invalid("schedule", format!("there is no schedule named {name:?}"))),
    }
}

fn view(context: &HttpContext) -> Result<Json<SendingView>, Problem> {
    let OutboundPolicy { held, schedule } = OutboundPolicy::load(&context.directory)?;
    let is_sending = gate(context).external_wait_reason().is_none();
    Ok(Json(SendingView { held, schedule, is_sending }))
}

/// Returns the hold and the sending window of the queue.
#[operation(GET "/queue/sending", Read, tag = "queue")]
async fn get_queue_sending(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<SendingView>, Problem> {
    view(&context)
}

/// Holds or releases outbound mail on all nodes, or sets the sending window.
#[operation(PATCH "/queue/sending", Full, tag = "queue")]
async fn change_queue_sending(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(patch): Input<SendingPatch>,
) -> Result<Json<SendingView>, Problem> {
    // An unreadable policy stops all mail, so it must be possible to replace it.
    let mut policy = OutboundPolicy::load(&context.directory).unwrap_or_default();
    policy.held = patch.held.unwrap_or(policy.held);
    if let Some(name) = patch.schedule {
        policy.schedule = if name.is_empty() { name } else { existing_schedule(&context, &name)? };
    }
    let state = if policy.held { "on hold" } else { "released" };
    let window = if policy.schedule.is_empty() { "none" } else { &policy.schedule };
    let text = format!("the queue is {state}; sending window: {window}");
    apply_audited(&context, caller, Change::put(Uuid::nil(), &policy), text).await?;
    view(&context)
}

/// Sends all queued mail now, including mail that waits for a schedule or for ETRN. The request
/// fails while the queue is on hold.
#[operation(POST "/queue/flush", Full, tag = "queue",
    responses((status = 204, description = "Delivery started")))]
async fn flush_queue(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<StatusCode, Problem> {
    posthouse_net::egress::check()?;
    if is_held(&context) {
        let problem = Problem::new(StatusCode::CONFLICT, "queue_held", "the queue is on hold");
        return Err(problem.remedy("Release the queue first."));
    }
    let flush = flush_change(None, context.env.clock.now());
    apply_audited(&context, caller, flush, "flushed the queue".to_owned()).await?;
    for store in context.stores.all() {
        queue_stores(&context).in_store(store).retry_spooled(None).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

fn form(policy: ForwardingPolicy) -> Json<ForwardingForm> {
    let ForwardingPolicy { mode, schedule, exclude_aliases } = policy;
    let mode = match mode {
        ForwardingMode::Immediate => SplitDomainForwardingMode::Immediate,
        ForwardingMode::Schedule => SplitDomainForwardingMode::Schedule,
        ForwardingMode::Etrn => SplitDomainForwardingMode::Etrn,
    };
    Json(ForwardingForm { mode, schedule, exclude_aliases })
}

/// Returns when mail is forwarded to the other server of a split domain.
#[operation(GET "/domains/{id}/split-domain/forwarding", Full, tag = "domains")]
async fn get_split_domain_forwarding(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<ForwardingForm>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    Ok(form(context.directory.get(domain.id)?.unwrap_or_default()))
}

/// Sets when mail is forwarded to the other server of a split domain, and whether mail for the
/// domain's aliases is forwarded.
#[operation(PUT "/domains/{id}/split-domain/forwarding", Full, tag = "domains")]
async fn set_split_domain_forwarding(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ForwardingForm>,
) -> Result<Json<ForwardingForm>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    let (mode, schedule, when) = match input.mode {
        SplitDomainForwardingMode::Immediate => {
            (ForwardingMode::Immediate, String::new(), "immediately")
        }
        SplitDomainForwardingMode::Etrn => (ForwardingMode::Etrn, String::new(), "only after ETRN"),
        SplitDomainForwardingMode::Schedule => {
            let schedule = existing_schedule(&context, &input.schedule)?;
            (ForwardingMode::Schedule, schedule, "during the schedule ")
        }
    };
    let aliases = if input.exclude_aliases { "without" } else { "with" };
    let text =
        format!("mail for {}, {aliases} its aliases, is forwarded {when}{schedule}", domain.name);
    let policy = ForwardingPolicy { mode, schedule, exclude_aliases: input.exclude_aliases };
    let stored = Some(&policy).filter(|policy| **policy != ForwardingPolicy::default());
    apply_audited(&context, caller, Change::put_or_remove(domain.id, stored), text).await?;
    Ok(form(policy))
}
