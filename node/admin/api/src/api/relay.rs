//! Relay hosts (smart hosts) for outbound mail, globally and per sender domain, and split-domain
//! routing.

use std::sync::Arc;

use axum::{Json, extract::State, http::Uri};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    DkimSignatures, RelayInput, RelayOAuthClient, RelayTest, RelayTestInput, RelayTlsMode,
    RelayView,
};
use posthouse_directory::{Change, DomainId, Relay, RelayDkim, RelayOAuth, RelayTls, name};
use posthouse_smtp_proto::Address;
use uuid::Uuid;

use super::{deliverability::find_provider, domains};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

/// The OAuth scope for SMTP submission to Microsoft 365.
const MICROSOFT_SCOPE: &str = "https://outlook.office365.com/.default";

pub(super) fn view(relay: Option<Relay>) -> Json<RelayView> {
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
    let before = before.filter(|before| before.host == host);
    let spf_include = match &input.spf_include {
        Some(text) => validate_spf_include(text)?,
        None => before.as_ref().map(|before| before.spf_include.clone()).unwrap_or_default(),
    };
    let oauth = input.oauth.map(|client| validate_oauth(client, &user)).transpose()?;
    // A stored secret is reused only for the same host and user name.
    let same = before.filter(|before| before.user == user);
    let stored = same.and_then(|before| reusable_secret(before, oauth.as_ref()));
    let secret = match (input.password, stored) {
        _ if user.is_empty() => Vec::new(),
        (Some(password), stored) => {
            context.reseal(Relay::SECRET_CONTEXT, &password, &stored.unwrap_or_default())
        }
        (None, Some(stored)) => stored,
        (None, None) => {
            return Err(Problem::invalid("password", "a password is required for authentication"));
        }
    };
    let (password, oauth) = match oauth {
        Some(client) => (Vec::new(), Some(RelayOAuth { client_secret: secret, ..client })),
        None => (secret, None),
    };
    let default_port = match (tls, user.is_empty()) {
        (RelayTls::Tls, _) => 465,
        (_, false) => 587,
        (_, true) => 25,
    };
    let port = input.port.filter(|port| *port > 0).unwrap_or(default_port);
    Ok(Some(Relay { host, port, tls, ca, user, password, dkim, oauth, spf_include }))
}

/// Validates an OAuth client. The result has no secret yet.
fn validate_oauth(client: RelayOAuthClient, user: &str) -> Result<RelayOAuth, Problem> {
    if user.is_empty() {
        return Err(Problem::invalid(
            "user",
            "enter the address of the mailbox that sends the mail",
        ));
    }
    let token_url = validate::line("token_url", &client.token_url)?;
    let is_https = token_url.parse::<Uri>().is_ok_and(|url| {
        url.scheme_str() == Some("https")
            && url.authority().is_some_and(|host| !host.as_str().contains('@'))
    });
    if !is_https {
        return Err(Problem::invalid("token_url", "enter an https:// URL without a user name"));
    }
    let client_id = validate::line("client_id", &client.client_id)?;
    if client_id.is_empty() {
        return Err(Problem::invalid("client_id", "a client ID is required for OAuth"));
    }
    let scope = validate::line("scope", &client.scope)?;
    let scope = if scope.is_empty() { MICROSOFT_SCOPE.to_owned() } else { scope };
    Ok(RelayOAuth { token_url, client_id, scope, client_secret: Vec::new() })
}

/// Returns the stored secret if it would be sent to the same place as before.
fn reusable_secret(before: Relay, oauth: Option<&RelayOAuth>) -> Option<Vec<u8>> {
    match (before.oauth, oauth) {
        (None, None) => Some(before.password),
        (Some(old), Some(new)) => {
            let is_same = old.token_url == new.token_url
                && old.client_id == new.client_id
                && old.scope == new.scope;
            is_same.then_some(old.client_secret)
        }
        _ => None,
    }
}

fn validate_spf_include(text: &str) -> Result<String, Problem> {
    let text = validate::line("spf_include", text)?.to_ascii_lowercase();
    let domain = text.trim_start_matches("include:").trim_end_matches('.');
    // Unlike host names, these names often contain underscores.
    if !domain.is_empty()
        && (!domain.is_ascii() || name::domain(&domain.replace('_', "x")).is_none())
    {
        let text = "enter a domain name, such as _spf.provider.example";
        return Err(Problem::invalid("spf_include", text));
    }
    Ok(domain.to_owned())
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
    let recipient = name::with_a_labels(&validate::line("recipient", &input.recipient)?);
    if !is_ascii_recipient(&recipient) {
        return Err(Problem::invalid(
            "recipient",
            "enter a valid address, such as name@example.com",
        ));
    }
    let directory = &context.directory;
    let (field, relay) = match (&input.provider, domain.as_ref().map(|domain| domain.id)) {
        (None, domain) => ("domain", directory.configured_relay(domain)?),
        (Some(id), None) => ("provider", directory.provider_relay(find_provider(id)?.id())?),
        (Some(_), Some(_)) => {
            return Err(Problem::invalid("provider", "specify either a provider or a domain"));
        }
    };
    let Some(relay) = relay else {
        return Err(Problem::invalid(field, "no smart host is configured: save one first"));
    };
    let name = domain.map_or_else(|| directory.cluster_name(), |domain| domain.name.clone());
    let sender = format!("postmaster@{name}");
    let test = context.mta.test_relay(relay, &sender, &recipient).await;
    Ok(Json(RelayTest { talk: test.transcript, problem: test.problem }))
}

/// Returns whether a connection test or an alert can be sent to `text`. Neither uses SMTPUTF8.
pub(super) fn is_ascii_recipient(text: &str) -> bool {
    text.is_ascii() && Address::parse_without_literal(text).is_some()
}

/// Returns the server that receives mail for a domain's recipients who are not local (split-domain
/// routing).
#[operation(GET "/domains/{id}/split-domain", Full, tag = "domains")]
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
#[operation(PUT "/domains/{id}/split-domain", Full, tag = "domains")]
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recipients_must_be_valid_without_smtputf8() {
        assert!(is_ascii_recipient("o'brien+alerts@x.test"));
        for text in ["a@b@x.test", "..@x.test", "a@bücher.test", "a@[192.0.2.1]", "a@x.test> X"] {
            assert!(!is_ascii_recipient(text), "{text}");
        }
    }
}
