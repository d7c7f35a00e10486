//! Validates the settings for trusted proxies.

use axum::http::StatusCode;
use posthouse_directory::{key, parse_networks, proxy_services};

use crate::{Caller, HttpContext, Problem};

/// Checks a new value of the setting `name`. A `value` of `None` restores the default, which is
/// always safe.
pub(super) fn check_setting(
    context: &HttpContext,
    caller: &Caller,
    name: &str,
    value: Option<&str>,
) -> Result<(), Problem> {
    let Some(value) = value else { return Ok(()) };
    let current = |name| context.directory.text(name);
    match name {
        key::PROXY_FORWARDED_NETWORKS => check_networks(context, value),
        key::PROXY_PROTOCOL_NETWORKS => {
            check_networks(context, value)?;
            check_lockout(context, caller, value, &current(key::PROXY_PROTOCOL_SERVICES))
        }
        key::PROXY_PROTOCOL_SERVICES => {
            check_services(context, value)?;
            check_lockout(context, caller, &current(key::PROXY_PROTOCOL_NETWORKS), value)
        }
        _ => Ok(()),
    }
}

fn check_networks(context: &HttpContext, list: &str) -> Result<(), Problem> {
    super::networks::check(context, list).map_err(|problem| problem.field("value"))?;
    let networks = parse_networks(&context.directory.expand_network_groups(list));
    if networks.unwrap_or_default().iter().any(|network| network.prefix_len() == 0) {
        let message = "the list includes the whole Internet, so any client could claim any address";
        return Err(Problem::invalid("value", message).remedy("List only your proxies."));
    }
    Ok(())
}

fn check_services(context: &HttpContext, list: &str) -> Result<(), Problem> {
    let services = (context.nodes.services)().into_iter().map(|service| service.name);
    // The port for other nodes does not serve clients.
    let known: Vec<String> = services.filter(|name| name != "nodes").collect();
    match proxy_services(list).find(|name| known.iter().all(|known| known != name)) {
        Some(name) => Err(Problem::invalid("value", format!("{name:?} is not a client service"))
            .remedy(format!("Choose from {}.", known.join(", ")))),
        None => Ok(()),
    }
}

/// Fails if the admin port would require a PROXY header from the caller's own address.
fn check_lockout(
    context: &HttpContext,
    caller: &Caller,
    networks: &str,
    services: &str,
) -> Result<(), Problem> {
    // The local command line has no address, and is never required to send a header.
    let Some(address) = caller.address else { return Ok(()) };
    if proxy_services(services).all(|name| name != "admin")
        || !context.directory.network_list_contains(networks, address)
    {
        return Ok(());
    }
    let message = format!(
        "this change would lock you out, because the admin port would require a PROXY header from \
         your IP address {address}"
    );
    Err(Problem::new(StatusCode::CONFLICT, "would_lock_out", message).remedy(
        "List only your proxies, or make the change over a connection that bypasses the proxy.",
    ))
}
