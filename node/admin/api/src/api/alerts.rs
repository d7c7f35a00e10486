//! Active alerts, alert channels and silences.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::account::actor_name;
use posthouse_alerts::{
    Channel, ChannelKind, EventKind, Finding, SigningKey, Silence,
    api::{
        AlertChannelInput, AlertChannelView, AlertDeliveryResult, AlertSilenceInput,
        AlertSilenceView,
    },
    kind, validate_url,
};
use posthouse_api_macros::operation;
use posthouse_api_types::AlertView;
use posthouse_directory::{Change, name, new_id};
use posthouse_health::findings::findings_of_cluster;
use uuid::Uuid;

use super::{
    relay::{apply_audited, is_ascii_recipient},
    status::status_problem,
};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

const MAX_ADDRESSES: usize = 20;
const MAX_SILENCE_MINUTES: u32 = 365 * 24 * 60;

/// Lists the findings of all reachable nodes, critical ones first.
#[operation(GET "/alerts", Read, tag = "status")]
async fn list_alerts(State(context): State<Arc<HttpContext>>) -> Json<Vec<AlertView>> {
    let (silences, now) = (context.alerts.silences(), context.env.clock.now());
    let view = |finding: Finding| AlertView {
        silenced: silences.iter().any(|(_, silence)| silence.covers(&finding, now)),
        problem: status_problem(finding),
    };
    Json(findings_of_cluster(&context.health).await.into_iter().map(view).collect())
}

/// Lists the kinds of findings.
#[operation(GET "/alerts/kinds", Read, tag = "status")]
async fn list_alert_kinds() -> Json<Vec<String>> {
    Json(kind_names())
}

fn kind_names() -> Vec<String> {
    kind::ALL.iter().map(|kind| kind.name.to_owned()).collect()
}

fn channel_view(context: &HttpContext, (id, channel): (Uuid, Channel)) -> AlertChannelView {
    AlertChannelView {
        id,
        last_result: context.alerts.last_result(id, &channel),
        built_in: id == Channel::BUILT_IN,
        waiting_events: context.alerts.waiting_events(id),
        signed: !channel.sealed_signing_secret.is_empty(),
        new_signing_secret: None,
        events: channel.events,
        name: channel.name,
        kind: channel.kind,
        min_severity: channel.min_severity,
        addresses: channel.addresses,
        disabled: channel.disabled,
    }
}

fn find_channel(context: &HttpContext, id: Uuid) -> Result<Channel, Problem> {
    let found = context.alerts.channels().into_iter().find(|(other, _)| *other == id);
    found.map(|(_, channel)| channel).ok_or_else(|| Problem::not_found("alert channel"))
}

fn validate_addresses(input: &AlertChannelInput) -> Result<Vec<String>, Problem> {
    let typed = validate::lines("addresses", &input.addresses)?;
    let mut addresses: Vec<_> = typed.iter().map(|one| name::with_a_labels(one)).collect();
    addresses.sort();
    addresses.dedup();
    let error = match addresses.iter().find(|address| !is_ascii_recipient(address)) {
        Some(address) => format!("{address:?} is not a valid address, such as name@example.com"),
        None if addresses.len() > MAX_ADDRESSES => {
            format!("enter at most {MAX_ADDRESSES} addresses")
        }
        None if input.kind != ChannelKind::Mail && !addresses.is_empty() => {
            "only a mail channel has addresses".to_owned()
        }
        None => return Ok(addresses),
    };
    Err(Problem::invalid("addresses", error))
}

/// Validates and encrypts the URL, or returns the stored one if none is given.
fn sealed_url(
    context: &HttpContext,
    input: &AlertChannelInput,
    before: Option<&Channel>,
) -> Result<Vec<u8>, Problem> {
    let url = input.url.as_deref().map(str::trim).filter(|url| !url.is_empty());
    match (input.kind, url, before) {
        (ChannelKind::Mail, None, _) => Ok(Vec::new()),
        (ChannelKind::Mail, Some(_), _) => {
            Err(Problem::invalid("url", "a mail channel has no URL"))
        }
        (_, Some(url), before) => {
            validate_url(url).map_err(|error| Problem::invalid("url", error))?;
            Ok(seal(context, Channel::SECRET_CONTEXT, url, before.map(|it| &it.sealed_url)))
        }
        (_, None, Some(before)) => Ok(before.sealed_url.clone()),
        (_, None, None) => Err(Problem::invalid("url", "a URL is required")),
    }
}

fn require_json_webhook(kind: ChannelKind, field: &'static str) -> Result<(), Problem> {
    match kind {
        ChannelKind::Json => Ok(()),
        _ => Err(Problem::invalid(field, "only a JSON webhook has events and a signing secret")),
    }
}

/// Gives the channel a new signing secret, and returns it.
fn generate_secret(context: &HttpContext, channel: &mut Channel) -> String {
    let secret = SigningKey::generate_secret(&*context.env.random);
    channel.sealed_signing_secret = context.auth.seal(Channel::SIGNING_CONTEXT, secret.as_bytes());
    secret
}

/// Validates and encrypts the signing secret, or returns the stored one if none is given.
fn sealed_signing_secret(
    context: &HttpContext,
    input: &AlertChannelInput,
    before: Option<&Channel>,
) -> Result<Vec<u8>, Problem> {
    let secret = input.signing_secret.as_deref().map(str::trim).filter(|text| !text.is_empty());
    let Some(secret) = secret else {
        return Ok(before.map(|before| before.sealed_signing_secret.clone()).unwrap_or_default());
    };
    require_json_webhook(input.kind, "signing_secret")?;
    SigningKey::parse(secret).map_err(|error| Problem::invalid("signing_secret", error))?;
    Ok(seal(context, Channel::SIGNING_CONTEXT, secret, before.map(|it| &it.sealed_signing_secret)))
}

/// Encrypts a secret. An unchanged one keeps its ciphertext, so that saving it changes nothing.
fn seal(context: &HttpContext, purpose: &str, secret: &str, stored: Option<&Vec<u8>>) -> Vec<u8> {
    let is_same = |sealed: &&Vec<u8>| {
        context.auth.unseal(purpose, sealed).is_some_and(|plain| plain == secret.as_bytes())
    };
    stored.filter(is_same).cloned().unwrap_or_else(|| context.auth.seal(purpose, secret.as_bytes()))
}

async fn put_channel(
    context: &HttpContext,
    caller: Caller,
    (id, before): (Uuid, Option<Channel>),
    input: AlertChannelInput,
) -> Result<Json<AlertChannelView>, Problem> {
    let name = validate::line("name", &input.name)?;
    if name.is_empty() {
        return Err(Problem::invalid("name", "a name is required"));
    }
    let channels = context.alerts.channels();
    if channels.iter().any(|(other, it)| *other != id && it.name.eq_ignore_ascii_case(&name)) {
        return Err(Problem::invalid("name", "another alert channel has this name"));
    }
    if before.as_ref().is_some_and(|before| before.kind != input.kind) {
        return Err(Problem::invalid("kind", "the kind cannot be changed: add another channel"));
    }
    if !input.events.is_empty() {
        require_json_webhook(input.kind, "events")?;
    }
    let mut channel = Channel {
        name,
        kind: input.kind,
        min_severity: input.min_severity,
        addresses: validate_addresses(&input)?,
        sealed_url: sealed_url(context, &input, before.as_ref())?,
        disabled: input.disabled,
        events: EventKind::ALL.into_iter().filter(|kind| input.events.contains(kind)).collect(),
        sealed_signing_secret: sealed_signing_secret(context, &input, before.as_ref())?,
    };
    // Events are always signed. For alerts, a secret is optional.
    let needs_secret = channel.sealed_signing_secret.is_empty() && !channel.events.is_empty();
    let new_signing_secret = needs_secret.then(|| generate_secret(context, &mut channel));
    let state = if channel.disabled { "disabled" } else { "enabled" };
    let text = format!("saved the alert channel {} ({state})", channel.name);
    apply_audited(context, caller, Change::put(id, &channel), text).await?;
    Ok(Json(AlertChannelView { new_signing_secret, ..channel_view(context, (id, channel)) }))
}

/// Lists the alert channels, each with the result of its last attempt.
#[operation(GET "/alerts/channels", Read, tag = "status")]
async fn list_alert_channels(
    State(context): State<Arc<HttpContext>>,
) -> Json<Vec<AlertChannelView>> {
    Json(context.alerts.channels().into_iter().map(|one| channel_view(&context, one)).collect())
}

/// Adds an alert channel.
#[operation(POST "/alerts/channels", Full, tag = "status",
    responses((status = 201, body = AlertChannelView)))]
async fn create_alert_channel(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<AlertChannelInput>,
) -> Result<(StatusCode, Json<AlertChannelView>), Problem> {
    Ok((StatusCode::CREATED, put_channel(&context, caller, (new_id(), None), input).await?))
}

/// Updates an alert channel.
#[operation(PUT "/alerts/channels/{id}", Full, tag = "status")]
async fn update_alert_channel(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<AlertChannelInput>,
) -> Result<Json<AlertChannelView>, Problem> {
    let before = find_channel(&context, id)?;
    put_channel(&context, caller, (id, Some(before)), input).await
}

/// Removes an alert channel.
#[operation(DELETE "/alerts/channels/{id}", Full, tag = "status", responses((status = 204)))]
async fn remove_alert_channel(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    if id == Channel::BUILT_IN {
        return Err(Problem::invalid("id", "the built-in channel cannot be removed")
            .remedy("Disable it instead."));
    }
    let name = match context.directory.get::<Channel>(id) {
        Ok(channel) => channel.ok_or_else(|| Problem::not_found("alert channel"))?.name,
        Err(_) => id.to_string(),
    };
    let text = format!("removed the alert channel {name}");
    apply_audited(&context, caller, Change::remove::<Channel>(id), text).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Sends a test message or a heartbeat from this node, and reports whether the receiving server
/// accepted it.
#[operation(POST "/alerts/channels/{id}/test", Full, without_quorum, tag = "status")]
async fn test_alert_channel(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<AlertDeliveryResult>, Problem> {
    let channel = find_channel(&context, id)?;
    Ok(Json(context.alerts.test(id, &channel, &context.public_url()).await))
}

/// Sends a signed event of the type `test` from this node to a JSON webhook, and reports whether
/// the receiver accepted it.
#[operation(POST "/alerts/channels/{id}/test-event", Full, without_quorum, tag = "status")]
async fn send_test_event(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<AlertDeliveryResult>, Problem> {
    let channel = find_channel(&context, id)?;
    require_json_webhook(channel.kind, "id")?;
    let actor = actor_name(&context.directory, &caller.actor);
    Ok(Json(context.alerts.test_event(id, &channel, &actor).await))
}

/// Replaces the signing secret of a JSON webhook with a generated one, which only this response
/// contains.
#[operation(POST "/alerts/channels/{id}/signing-secret", Full, tag = "status")]
async fn replace_signing_secret(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<AlertChannelView>, Problem> {
    let mut channel = find_channel(&context, id)?;
    require_json_webhook(channel.kind, "id")?;
    let new_signing_secret = Some(generate_secret(&context, &mut channel));
    let text = format!("replaced the signing secret of the alert channel {}", channel.name);
    apply_audited(&context, caller, Change::put(id, &channel), text).await?;
    Ok(Json(AlertChannelView { new_signing_secret, ..channel_view(&context, (id, channel)) }))
}

fn silence_view((id, silence): (Uuid, Silence)) -> AlertSilenceView {
    let Silence { kind, subject, expires, comment } = silence;
    AlertSilenceView { id, kind, subject, expires: expires.0, comment }
}

/// Lists the silences that have not expired.
#[operation(GET "/alerts/silences", Read, tag = "status")]
async fn list_alert_silences(
    State(context): State<Arc<HttpContext>>,
) -> Json<Vec<AlertSilenceView>> {
    Json(context.alerts.silences().into_iter().map(silence_view).collect())
}

/// Suppresses the alerts of one kind for a limited time. The findings remain in the status and in
/// the metrics.
#[operation(POST "/alerts/silences", Full, tag = "status",
    responses((status = 201, body = AlertSilenceView)))]
async fn create_alert_silence(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<AlertSilenceInput>,
) -> Result<(StatusCode, Json<AlertSilenceView>), Problem> {
    if kind::by_name(&input.kind).is_none() {
        return Err(Problem::invalid("kind", "there is no such kind of alert")
            .remedy(format!("Use one of: {}.", kind_names().join(", "))));
    }
    if !(1..=MAX_SILENCE_MINUTES).contains(&input.minutes) {
        return Err(Problem::invalid("minutes", "a silence lasts from 1 minute to 365 days"));
    }
    let (id, now) = (new_id(), context.env.clock.now());
    let silence = Silence {
        kind: input.kind,
        subject: validate::line("subject", &input.subject)?,
        expires: now.after(Duration::from_secs(u64::from(input.minutes) * 60)),
        comment: validate::line("comment", &input.comment)?,
    };
    // It replaces an earlier one for the same alert. Nothing else removes expired silences.
    let ended = context.directory.get_all::<Silence>().into_iter().filter(|(_, old)| {
        old.expires <= now || (old.kind == silence.kind && old.subject == silence.subject)
    });
    let mut changes: Vec<_> = ended.map(|(id, _)| Change::remove::<Silence>(id)).collect();
    let text = format!("silenced {} for {} minutes", describe(&silence), input.minutes);
    changes.extend([Change::put(id, &silence), Change::Audit(text)]);
    context.directory.change(caller.actor, Change::All(changes)).await?;
    Ok((StatusCode::CREATED, Json(silence_view((id, silence)))))
}

/// Ends a silence.
#[operation(DELETE "/alerts/silences/{id}", Full, tag = "status", responses((status = 204)))]
async fn remove_alert_silence(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let name = match context.directory.get::<Silence>(id) {
        Ok(silence) => describe(&silence.ok_or_else(|| Problem::not_found("silence"))?),
        Err(_) => id.to_string(),
    };
    let text = format!("ended the silence of {name}");
    apply_audited(&context, caller, Change::remove::<Silence>(id), text).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn describe(silence: &Silence) -> String {
    format!("the alert {} {}", silence.kind, silence.subject).trim_end().to_owned()
}
