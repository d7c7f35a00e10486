//! Relay hosts (smart hosts) for outbound mail, globally and per sender domain, and split-domain
//! routing.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    DkimSignatures, RelayInput, RelayTest, RelayTestInput, RelayTlsMode, RelayView,
};
use posthouse_directory::{Change, DomainId, Relay, RelayDkim, RelayTls, name};
use uuid::Uuid;

use super::domains;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

fn view(relay: Option<Relay>) -> Json<RelayView> {
    Json(relay.unwrap_or_default().into())
}

/// Validates the settings of a relay host and encrypts its password for storage. Returns `None` if
/// the host name is empty.
pub(super) fn validate_relay(
    context: &HttpContext,
    input: RelayInput,
    before: Option<Relay>,
) -> Result<Option<Relay>, Problem> {
    if input.host.trim().is_empty() {
        return Ok(None);
    }
    let (user, ca) = (validate::line("user", &input.user)?, validate::text("ca", &input.ca)?);
    let is_host = |text: &str| {
        name::domain(text).or_else(|| Some(text.parse::<std::net::IpAddr>().ok()?.to_string()))
    };
    let host = is_host(input.host.trim()).ok_or_else(|| {
        Problem::invalid("host", "enter a valid host name, such as mail.provider.example")
    })?;
    let tls = match input.tls {
        RelayTlsMode::StartTls => RelayTls::StartTls,
        RelayTlsMode::Tls => RelayTls::Tls,
        RelayTlsMode::None if !user.is_empty() => {
            let text = "authentication requires an encrypted connection: choose tls or starttls";
            return Err(Problem::invalid("tls", text));
        }
        RelayTlsMode::None => RelayTls::None,
    };
    let dkim = match input.dkim {
        Some(DkimSignatures::Both) => RelayDkim::Both,
        Some(DkimSignatures::Rsa) => RelayDkim::Rsa,
        Some(DkimSignatures::None) => RelayDkim::None,
        None => before.as_ref().map(|before| before.dkim).unwrap_or_default(),
    };
    let same = before.filter(|before| (&before.host, &before.user) == (&host, &user));
    let password = match (input.password, same) {
        _ if user.is_empty() => Vec::new(),
        (Some(password), _) => context.auth.seal(Relay::SECRET_CONTEXT, password.as_bytes()),
        // A stored password is reused only for the same host and user name.
        (None, Some(before)) => before.password,
        (None, None) => {
            return Err(Problem::invalid("password", "a password is required for authentication"));
        }
    };
    let default_port = match (tls, user.is_empty()) {
        (RelayTls::Tls, _) => 465,
        (_, false) => 587,
        (_, true) => 25,
    };
    let port = input.port.filter(|port| *port > 0).unwrap_or(default_port);
    Ok(Some(Relay { host, port, tls, ca, user, password, dkim }))
}

/// Applies a change and writes `text` to the audit log, atomically.
pub(super) async fn apply_audited(
    context: &HttpContext,
    caller: Caller,
    change: Change,
    text: String,
) -> Result<(), Problem> {
    let changes = Change::All(vec![change, Change::Audit(text)]);
    Ok(context.directory.change(caller.actor, changes).await?)
}

async fn set(
    context: &HttpContext,
    caller: Caller,
    domain: Option<DomainId>,
    (scope, input): (&str, RelayInput),
) -> Result<Json<RelayView>, Problem> {
    let relay =
        validate_relay(context, input, context.directory.configured_relay(domain).ok().flatten())?;
    let route = relay.as_ref().map_or_else(
        || "is delivered directly to the recipients' MX hosts".to_owned(),
        |relay| format!("is sent through the smart host {}:{}", relay.host, relay.port),
    );
    let text = format!("outbound mail{scope} {route}");
    apply_audited(context, caller, Relay::set(domain, relay.as_ref()), text).await?;
    Ok(view(context.directory.configured_relay(domain)?))
}

/// Signs in to the configured relay host, checks whether it accepts a recipient and returns the
/// SMTP transcript. No mail is sent.
#[operation(POST "/relay/test", Full, without_quorum, tag = "settings")]
async fn test_relay(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<RelayTestInput>,
) -> Result<Json<RelayTest>, Problem> {
    let domain = match input.domain {
        Some(id) => Some(domains::find(&context, &caller, id)?),
        None => None,
    };
    let recipient = validate::line("recipient", &input.recipient)?;
    if !is_address(&recipient) {
        return Err(Problem::invalid(
            "recipient",
            "enter a valid address, such as name@example.com",
        ));
    }
    let relay = context.directory.configured_relay(domain.as_ref().map(|domain| domain.id))?;
    let Some(relay) = relay else {
        return Err(Problem::invalid("domain", "no smart host is configured: save one first"));
    };
    let name =
        domain.map_or_else(|| context.directory.cluster_name(), |domain| domain.name.clone());
    let sender = format!("postmaster@{name}");
    Ok(Json(context.mail.test_relay(relay, sender, recipient).await))
}

fn is_address(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_graphic() && !"<>\"\\,;:()[]".contains(c);
    text.chars().all(plain)
        && text
            .rsplit_once('@')
            .is_some_and(|(local, host)| !local.is_empty() && name::domain(host).is_some())
}

/// Returns the server that receives mail for a domain's recipients who are not local (split-domain
/// routing).
#[operation(GET "/domains/{id}/split-domain", Full,
    alias = "/domains/{id}/elsewhere" as "get_elsewhere", tag = "domains")]
async fn get_split_domain_host(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RelayView>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    Ok(view(context.directory.split_domain_host(domain.id)?))
}

/// Sets the server that receives mail for a domain's recipients who are not local, for a migration
/// or for a backup MX.
#[operation(PUT "/domains/{id}/split-domain", Full,
    alias = "/domains/{id}/elsewhere" as "set_elsewhere", tag = "domains")]
async fn set_split_domain_host(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<RelayInput>,
) -> Result<Json<RelayView>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    let relay = validate_relay(
        &context,
        input,
        context.directory.split_domain_host(domain.id).ok().flatten(),
    )?;
    let text = match &relay {
        Some(relay) => {
            format!(
                "set the split-domain server of {} to {}:{}",
                domain.name, relay.host, relay.port
            )
        }
        None => format!("removed the split-domain server of {}", domain.name),
    };
    apply_audited(&context, caller, Relay::set_split_domain_host(domain.id, relay.as_ref()), text)
        .await?;
    Ok(view(context.directory.split_domain_host(domain.id)?))
}

/// Returns the default relay host for outbound mail.
#[operation(GET "/relay", Full, tag = "settings")]
async fn get_relay(State(context): State<Arc<HttpContext>>) -> Result<Json<RelayView>, Problem> {
    Ok(view(context.directory.configured_relay(None)?))
}

/// Sets the default relay host for outbound mail. It applies to all senders whose domain has no
/// relay host of its own.
#[operation(PUT "/relay", Full, tag = "settings")]
async fn set_relay(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<RelayInput>,
) -> Result<Json<RelayView>, Problem> {
    set(&context, caller, None, ("", input)).await
}

/// Returns the relay host for a domain's senders.
#[operation(GET "/domains/{id}/relay", Full, tag = "domains")]
async fn get_domain_relay(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RelayView>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    Ok(view(context.directory.configured_relay(Some(domain.id))?))
}

/// Sets the relay host for a domain's senders.
#[operation(PUT "/domains/{id}/relay", Full, tag = "domains")]
async fn set_domain_relay(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<RelayInput>,
) -> Result<Json<RelayView>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    set(&context, caller, Some(domain.id), (&format!(" of {}", domain.name), input)).await
}
