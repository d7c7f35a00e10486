//! The proxy for the server's outgoing HTTP and HTTPS requests.

use std::{net::IpAddr, sync::Arc};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{HttpProxyInput, HttpProxyView};
use posthouse_directory::{Change, HttpProxyConfig, name, parse_networks};

use super::relay::apply_audited;
use crate::{Caller, HttpContext, Input, Problem, validate};

const DEFAULT_PORT: u16 = 3128;
const DEFAULT_BYPASS: &str =
    "127.0.0.0/8, ::1, 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, fc00::/7";

/// Returns the stored proxy, or else the values that a new one starts with.
fn or_default(stored: Option<HttpProxyConfig>) -> HttpProxyConfig {
    stored.unwrap_or_else(|| HttpProxyConfig {
        port: DEFAULT_PORT,
        bypass_networks: DEFAULT_BYPASS.to_owned(),
        ..HttpProxyConfig::default()
    })
}

fn view(stored: Option<HttpProxyConfig>) -> Json<HttpProxyView> {
    let HttpProxyConfig { host, port, user, bypass_networks, .. } = or_default(stored);
    Json(HttpProxyView { host, port, user, bypass_networks })
}

/// Validates a proxy. Its values become lines of freshclam's configuration file, so none of them
/// may contain a control character.
fn validate_proxy(
    context: &HttpContext,
    input: HttpProxyInput,
) -> Result<HttpProxyConfig, Problem> {
    let before = or_default(context.directory.get(HttpProxyConfig::KEY).ok().flatten());
    let host = input.host.trim().trim_matches(['[', ']']);
    let host = host.parse::<IpAddr>().ok().map(|ip| ip.to_string()).or_else(|| name::domain(host));
    let host = host.ok_or_else(|| {
        Problem::invalid("host", "enter a host name such as proxy.example.com, or an IP address")
    })?;
    let port = input.port.filter(|port| *port > 0).unwrap_or(DEFAULT_PORT);
    let user = validate::line("user", &input.user)?;
    if user.contains(':') {
        return Err(Problem::invalid("user", "the user name must not contain a colon"));
    }
    let password = match input.password.filter(|password| !password.is_empty()) {
        _ if user.is_empty() => Vec::new(),
        Some(text) if text.len() > validate::MAX_LINE_BYTES || text.contains(char::is_control) => {
            return Err(Problem::invalid(
                "password",
                "the password is too long or contains a control character",
            ));
        }
        Some(text) => context.reseal(HttpProxyConfig::SECRET_CONTEXT, &text, &before.password),
        // The stored password is never sent to another server.
        None if (&before.host, before.port, &before.user) == (&host, port, &user) => {
            before.password
        }
        None => {
            return Err(Problem::invalid("password", "a password is required for authentication"));
        }
    };
    let bypass_networks = input.bypass_networks.unwrap_or(before.bypass_networks);
    let bypass_networks = validate::text("bypass_networks", &bypass_networks)?;
    parse_networks(&bypass_networks).map_err(|text| Problem::invalid("bypass_networks", text))?;
    Ok(HttpProxyConfig { host, port, user, password, bypass_networks })
}

/// Returns the proxy for outgoing HTTP and HTTPS requests.
#[operation(GET "/http-proxy", Read, tag = "settings")]
async fn get_http_proxy(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<HttpProxyView>, Problem> {
    Ok(view(context.directory.get(HttpProxyConfig::KEY)?))
}

/// Sets or removes the proxy for outgoing HTTP and HTTPS requests.
#[operation(PUT "/http-proxy", Full, tag = "settings")]
async fn put_http_proxy(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<HttpProxyInput>,
) -> Result<Json<HttpProxyView>, Problem> {
    let has_host = !input.host.trim().is_empty();
    let proxy = has_host.then(|| validate_proxy(&context, input)).transpose()?;
    let text = match &proxy {
        Some(proxy) => format!("set the HTTP proxy to {} on port {}", proxy.host, proxy.port),
        None => "removed the HTTP proxy".to_owned(),
    };
    let change = Change::put_or_remove(HttpProxyConfig::KEY, proxy.as_ref());
    apply_audited(&context, caller, change, text).await?;
    Ok(view(proxy))
}
