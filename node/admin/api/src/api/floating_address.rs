//! Configures, reports and tests the floating IP addresses of the sites.

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{FailoverTest, FloatingAddressInput, FloatingAddressView};
use posthouse_directory::{Change, FloatingAddresses, SettingChange, key, parse_host};
use serde::Deserialize;
use utoipa::IntoParams;

use super::{cluster::audit, relay::apply_audited};
use crate::{Caller, ClusterError, HttpContext, Input, Problem, problem::Params};

const MAX_ADDRESSES: usize = 4;
/// How long saving waits for a node to take the addresses, and how often it checks.
const HOLDER_TIMEOUT: Duration = Duration::from_secs(8);
const HOLDER_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Selects a site.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SiteFilter {
    /// The name of the site. It can be omitted if the cluster has only one.
    site: Option<String>,
}

impl SiteFilter {
    fn resolve(self, context: &HttpContext) -> Result<String, Problem> {
        let members = context.directory.nodes().into_iter().filter(|node| node.is_member());
        let mut sites: BTreeSet<String> = members.map(|node| node.site).collect();
        // A site that has lost its last node is included, so that its addresses can be removed.
        sites.extend(configured(context).into_iter().map(|(site, _)| site));
        let remedy = format!("Specify one of these sites: {}.", join(&sites));
        let message = match self.site {
            Some(site) if sites.contains(&site) => return Ok(site),
            Some(site) => format!("there is no site named {site:?}"),
            None if sites.len() == 1 => return Ok(sites.pop_first().unwrap_or_default()),
            None => "the cluster has several sites".to_owned(),
        };
        Err(Problem::invalid("site", message).remedy(remedy))
    }
}

fn configured(context: &HttpContext) -> Vec<(String, FloatingAddresses)> {
    context.directory.get_all()
}

fn join(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

fn parse_address(text: &str) -> Result<IpAddr, String> {
    let address = text.trim().parse::<IpAddr>().map_err(|_| {
        format!("{text:?} is not an IP address without a prefix length, such as 192.0.2.10")
    })?;
    let address = address.to_canonical();
    let is_special = match address {
        IpAddr::V4(ip) => ip.is_link_local() || ip.is_broadcast(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    if is_special || address.is_loopback() || address.is_multicast() || address.is_unspecified() {
        return Err(format!("{address} is not a routable unicast address"));
    }
    Ok(address)
}

fn parse_addresses(texts: &[String]) -> Result<Vec<IpAddr>, String> {
    let addresses: BTreeSet<IpAddr> =
        texts.iter().map(|text| parse_address(text)).collect::<Result<_, _>>()?;
    if !(1..=MAX_ADDRESSES).contains(&addresses.len()) {
        return Err(format!("specify 1 to {MAX_ADDRESSES} addresses"));
    }
    Ok(addresses.into_iter().collect())
}

/// Rejects an address that the cluster already uses for another purpose. A probe would miss the
/// conflict while the address's owner is down.
fn check_unused(context: &HttpContext, site: &str, address: IpAddr) -> Result<(), String> {
    let is_address = |link: &String| link.parse().is_ok_and(|at: SocketAddr| at.ip() == address);
    for node in context.directory.nodes() {
        if node.is_member() && node.links.iter().any(is_address) {
            return Err(format!(
                "{address} is the own address of node {} ({})",
                node.id, node.host
            ));
        }
    }
    for (other, config) in configured(context) {
        if other != site && config.addresses.contains(&address) {
            return Err(format!("{address} is the floating address of site {other}"));
        }
    }
    Ok(())
}

fn unusable(message: String) -> Problem {
    Problem::invalid("addresses", message).remedy(
        "Choose an unused address in the subnet that all nodes of the site share, outside the \
         DHCP range.",
    )
}

fn host_name_change(name: &str) -> Result<Change, Problem> {
    let name = Some(name.trim()).filter(|name| !name.is_empty()).map(parse_host).transpose();
    let name = name.map_err(|message| Problem::invalid("host_name", message))?;
    let value = name.map(|name| serde_json::Value::String(name).to_string());
    Ok(Change::Set(SettingChange { name: key::CLIENT_HOST_NAME.to_owned(), value }))
}

async fn view(context: &HttpContext, site: &str) -> Result<FloatingAddressView, Problem> {
    let mut sites = context.cluster.floating_addresses().await.into_iter();
    sites.find(|view| view.site == site).ok_or_else(not_found)
}

fn not_found() -> Problem {
    Problem::not_found("floating address")
}

/// Lists the sites that have floating addresses, with their holders and eligible nodes.
#[operation(GET "/floating-addresses", Read, tag = "cluster")]
async fn list_floating_addresses(
    State(context): State<Arc<HttpContext>>,
) -> Json<Vec<FloatingAddressView>> {
    Json(context.cluster.floating_addresses().await)
}

/// Sets the floating addresses of a site after its nodes have probed them for conflicts. The
/// response is sent when a node holds the addresses, or after eight seconds.
#[operation(PUT "/floating-addresses", Full, tag = "cluster")]
async fn set_floating_addresses(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(site): Params<SiteFilter>,
    Input(input): Input<FloatingAddressInput>,
) -> Result<Json<FloatingAddressView>, Problem> {
    posthouse_net::egress::check()?;
    let site = site.resolve(&context)?;
    let addresses = parse_addresses(&input.addresses).map_err(unusable)?;
    let mut changes = Vec::from_iter(input.host_name.as_deref().map(host_name_change).transpose()?);
    for address in &addresses {
        check_unused(&context, &site, *address).map_err(unusable)?;
    }
    match context.cluster.probe_floating_addresses(site.clone(), addresses.clone()).await {
        Err(ClusterError::Refused(conflict)) => return Err(unusable(conflict)),
        other => other?,
    }
    let text = format!("set the floating address of site {site} to {}", join(&addresses));
    changes.push(Change::put(site.clone(), &FloatingAddresses::new(&context.directory, addresses)));
    apply_audited(&context, caller, Change::All(changes), text).await?;

    let clock = &context.env.clock;
    let deadline = clock.monotonic() + HOLDER_TIMEOUT;
    loop {
        let view = view(&context, &site).await?;
        if view.holder.is_some() || clock.monotonic() >= deadline {
            return Ok(Json(view));
        }
        clock.sleep(HOLDER_POLL_INTERVAL).await;
    }
}

/// Removes the floating addresses of a site. Their holder releases them.
#[operation(DELETE "/floating-addresses", Full, tag = "cluster",
    responses((status = 204)))]
async fn remove_floating_addresses(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(site): Params<SiteFilter>,
) -> Result<StatusCode, Problem> {
    let site = site.resolve(&context)?;
    if !context.directory.contains::<FloatingAddresses>(site.clone()) {
        return Err(not_found());
    }
    let text = format!("removed the floating address of site {site}");
    apply_audited(&context, caller, Change::remove::<FloatingAddresses>(site), text).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Starts a failover test, which moves the floating addresses to another eligible node. The result
/// appears in the site's `last_test`, because the move closes connections to the floating address,
/// which can include the caller's.
#[operation(POST "/floating-addresses/test", Full, without_quorum, tag = "cluster",
    responses((status = 202, body = FailoverTest)))]
async fn test_floating_address_failover(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(site): Params<SiteFilter>,
) -> Result<(StatusCode, Json<FailoverTest>), Problem> {
    let view = view(&context, &site.resolve(&context)?).await?;
    let refused = |message: &str| {
        Problem::new(StatusCode::CONFLICT, "refused", message).remedy(
            "Failover needs two eligible nodes in the site. The status of the floating address \
             shows why a node is not eligible.",
        )
    };
    let holder = view.holder.ok_or_else(|| refused("no node holds the floating address"))?;
    if !view.nodes.iter().any(|node| node.eligible && node.id != holder) {
        return Err(refused("no other node is eligible to hold the floating address"));
    }
    let text = format!("started a failover test of the floating address of site {}", view.site);
    audit(&context, &caller, text).await;
    Ok((StatusCode::ACCEPTED, Json(context.cluster.start_failover_test(holder).await?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_routable_unicast_addresses_are_accepted() {
        let parse = |list: &str| {
            parse_addresses(&Vec::from_iter(list.split_whitespace().map(str::to_owned))).map(join)
        };
        assert_eq!(
            parse("2001:DB8::a ::ffff:192.0.2.1 192.0.2.1").unwrap(),
            "192.0.2.1, 2001:db8::a"
        );
        for list in ["", "192.0.2.1/24", "mail", "127.0.0.1", "::", "224.0.0.1", "fe80::1"] {
            assert!(parse(list).is_err(), "{list}");
        }
    }
}
