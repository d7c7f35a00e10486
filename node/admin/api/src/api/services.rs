//! The services of the nodes and their listening addresses.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{ServiceList, ServiceSetting, ServiceStatus};
use posthouse_control::{
    listen::switchable_services,
    nodes::{Answers, diagnostics::Services},
};
use posthouse_directory::{Change, ServiceOverride};

use super::relay::apply_audited;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

const MAX_ADDRESSES: usize = 64;
/// How long a change waits for the nodes to act on it.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);
const APPLY_POLL_INTERVAL: Duration = Duration::from_millis(100);

async fn current(context: &HttpContext) -> ServiceList {
    let Answers { items: others, silent } = context.nodes.ask_others(Services).await;
    let setting = |name: &str| {
        (name.to_owned(), ServiceSetting::from(&context.directory.service_override(name)))
    };
    let settings = switchable_services().map(setting).collect();
    ServiceList {
        host: context.host.clone(),
        items: (context.nodes.services)(),
        settings,
        others,
        silent,
    }
}

/// Lists the services of all nodes with the addresses on which they are listening.
#[operation(GET "/services", Read, tag = "status")]
async fn list_services(State(context): State<Arc<HttpContext>>) -> Json<ServiceList> {
    Json(current(&context).await)
}

/// Enables, disables or moves a service on all nodes, without a restart.
///
/// The response shows the result on each node. A node that cannot bind the new address keeps its
/// previous listener, lists the address under `unbound` and retries. The services `https`, `admin`
/// and `nodes` can be changed only in `node.toml`.
#[operation(PUT "/services/{name}", Full, tag = "status")]
async fn put_service(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(name): PathParams<String>,
    Input(input): Input<ServiceSetting>,
) -> Result<Json<ServiceList>, Problem> {
    let before = current(&context).await;
    check_switchable(&before, &name)?;
    let stored = parse_setting(&input)?;
    if let Some(port) = stored.port.filter(|_| !stored.disabled) {
        check_port_is_unused(&before, &name, port)?;
    }
    let setting = ServiceSetting::from(&stored);
    let change = Change::put(name.clone(), &stored);
    apply_audited(&context, caller, change, audit_text(&name, &setting)).await?;
    Ok(Json(wait_until_applied(&context, &name, &setting).await))
}

fn check_switchable(list: &ServiceList, name: &str) -> Result<(), Problem> {
    if list.settings.contains_key(name) {
        return Ok(());
    }
    if list.items.iter().all(|service| service.name != name) {
        let names = Vec::from_iter(list.settings.keys().map(String::as_str)).join(", ");
        return Err(Problem::not_found("service").remedy(format!("Use one of these: {names}.")));
    }
    let message = format!(
        "{name} cannot be changed for all nodes, because the admin console or the cluster depends \
         on it"
    );
    let remedy = "Change it on each node with posthouse ports, or in the appliance console.";
    Err(Problem::invalid("name", message).remedy(remedy))
}

fn parse_setting(input: &ServiceSetting) -> Result<ServiceOverride, Problem> {
    if input.port == Some(0) {
        return Err(Problem::invalid("port", "enter a port from 1 to 65535"));
    }
    if input.addresses.len() > MAX_ADDRESSES {
        return Err(Problem::invalid(
            "addresses",
            format!("enter at most {MAX_ADDRESSES} addresses"),
        ));
    }
    let mut addresses: Vec<IpAddr> =
        input.addresses.iter().map(|text| parse_address(text)).collect::<Result<_, _>>()?;
    addresses.sort_unstable();
    addresses.dedup();
    if addresses.len() > 1 && addresses.iter().any(IpAddr::is_unspecified) {
        let message = "a wildcard address cannot be combined with other addresses";
        return Err(Problem::invalid("addresses", message));
    }
    Ok(ServiceOverride { disabled: !input.enabled, port: input.port, addresses })
}

fn parse_address(text: &str) -> Result<IpAddr, Problem> {
    let address = text.trim().parse::<IpAddr>().ok().map(|address| address.to_canonical());
    address.filter(|address| !address.is_multicast()).ok_or_else(|| {
        Problem::invalid("addresses", format!("{text:?} is not the IP address of a host"))
    })
}

/// Fails if another service has the port on any node, or is waiting for it.
fn check_port_is_unused(list: &ServiceList, name: &str, port: u16) -> Result<(), Problem> {
    let mut others = list.of_all_nodes().filter(|(_, service)| service.name != name);
    match others.find(|(_, service)| uses_port(service, port)) {
        Some((host, other)) => {
            let message = format!("port {port} is used by {} on {host}", other.name);
            Err(Problem::invalid("port", message))
        }
        None => Ok(()),
    }
}

fn uses_port(service: &ServiceStatus, port: u16) -> bool {
    let all = service.addresses.iter().chain(service.unbound.iter().map(|one| &one.address));
    all.filter_map(|text| text.parse::<SocketAddr>().ok()).any(|address| address.port() == port)
}

fn audit_text(name: &str, setting: &ServiceSetting) -> String {
    if !setting.enabled {
        return format!("disabled the service {name}");
    }
    let port = setting.port.map_or("its default port".to_owned(), |port| format!("port {port}"));
    let addresses = match setting.addresses.as_slice() {
        [] => "its default addresses".to_owned(),
        listed => listed.join(", "),
    };
    format!("set the service {name} to listen on {port} at {addresses}")
}

/// Returns the services once all responding nodes have acted on `setting`, or after the timeout.
async fn wait_until_applied(
    context: &HttpContext,
    name: &str,
    setting: &ServiceSetting,
) -> ServiceList {
    let clock = &context.env.clock;
    let deadline = clock.monotonic() + APPLY_TIMEOUT;
    loop {
        let list = current(context).await;
        let is_applied =
            list.of_all_nodes().all(|(_, one)| one.name != name || one.applied == *setting);
        if is_applied || clock.monotonic() >= deadline {
            return list;
        }
        clock.sleep(APPLY_POLL_INTERVAL).await;
    }
}
