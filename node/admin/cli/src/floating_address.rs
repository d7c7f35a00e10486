//! `posthouse floating-address`: manages the IP addresses that move between the nodes of a site.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use posthouse_api_types::{FailoverTest, FloatingAddressInput, FloatingAddressView};
use posthouse_net::percent;
use serde_json::json;

use super::{
    CliSession,
    output::{sanitized, table},
};

const PATH: &str = "floating-addresses";
/// How long `test` waits for the result, and how often it asks.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);
const TEST_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Selects a site.
#[derive(Debug, Args)]
pub struct SiteArgument {
    /// The site. Can be omitted if the cluster has only one.
    #[arg(long)]
    site: Option<String>,
}

impl SiteArgument {
    fn query(&self) -> String {
        let query = self.site.as_ref().map(|site| format!("?site={}", percent::encode(site)));
        query.unwrap_or_default()
    }
}

#[derive(Debug, Subcommand)]
pub enum FloatingAddressCommand {
    /// Show which node holds each floating address, and which nodes are eligible.
    Status,
    /// Set the floating addresses of a site, after checking that no other host uses them.
    #[command(
        after_help = "Example:\n  posthouse floating-address set --host-name mail.example.com 192.0.2.10 2001:db8::10"
    )]
    Set {
        #[command(flatten)]
        site: SiteArgument,
        /// Also set the host name that clients use (the setting clients.host_name).
        #[arg(long, value_name = "NAME")]
        host_name: Option<String>,
        /// Unused IPv4 or IPv6 addresses in the subnet of the site's nodes.
        #[arg(required = true, value_name = "ADDRESS")]
        addresses: Vec<String>,
    },
    /// Move the addresses to another node and verify that they arrive. Clients must reconnect.
    Test(SiteArgument),
    /// Remove the floating addresses of a site.
    Remove(SiteArgument),
}

pub(super) async fn run(session: &CliSession, command: FloatingAddressCommand) -> Result<()> {
    match command {
        FloatingAddressCommand::Status => {
            let sites = session.get_as::<Vec<FloatingAddressView>>(PATH).await?;
            let text = match sites.is_empty() {
                true => "No floating address is configured.".to_owned(),
                false => sites.iter().map(describe).collect::<Vec<_>>().join("\n\n"),
            };
            session.print_success(&text, &sites.json)
        }
        FloatingAddressCommand::Set { site, host_name, addresses } => {
            let (path, input) =
                (format!("{PATH}{}", site.query()), FloatingAddressInput { addresses, host_name });
            let saved = session.put_as::<FloatingAddressView>(&path, &input).await?;
            session.print_success(&describe(&saved), &saved.json)
        }
        FloatingAddressCommand::Test(site) => test(session, &site).await,
        FloatingAddressCommand::Remove(site) => {
            let response = session.delete(&format!("{PATH}{}", site.query())).await?;
            session.print_success("The floating address was removed.", &response)
        }
    }
}

fn describe(view: &FloatingAddressView) -> String {
    let state = match view.holder {
        Some(holder) => format!("is held by node {holder}"),
        None if view.active => "has no holder".to_owned(),
        None => "was restored from a backup and is inactive until you set it again".to_owned(),
    };
    let mut rows = vec![["NODE", "HOST", "STATE"].map(str::to_owned).to_vec()];
    for node in &view.nodes {
        let state = match &node.reason {
            Some(reason) => format!("not eligible: {}", sanitized(reason)),
            None if view.holder == Some(node.id) => "holder".to_owned(),
            None => "eligible".to_owned(),
        };
        rows.push(vec![node.id.to_string(), sanitized(&node.host), state]);
    }
    let (site, addresses) = (sanitized(&view.site), view.address_list());
    format!("Site {site}: {addresses} {state}.\n{}", table(&rows).join("\n"))
}

async fn test(session: &CliSession, site: &SiteArgument) -> Result<()> {
    let path = format!("{PATH}/test{}", site.query());
    let mut test = session.post_as::<FailoverTest>(&path, &json!({})).await?.body;
    let deadline = Instant::now() + TEST_TIMEOUT;
    while Instant::now() < deadline {
        let old = test.old_holder;
        match (&test.error, test.new_holder, test.duration_ms) {
            (Some(error), ..) => bail!("the failover test failed: {error}"),
            (None, Some(new), Some(duration)) => {
                let text =
                    format!("The address moved from node {old} to node {new} in {duration} ms.");
                session.override_changed(true);
                return session.print_success(&text, &json!(test));
            }
            _ => tokio::time::sleep(TEST_POLL_INTERVAL).await,
        }
        let sites = session.get_as::<Vec<FloatingAddressView>>(PATH).await?.body;
        let mut tests = sites.into_iter().filter_map(|site| site.last_test);
        let current = tests.find(|found| (found.old_holder, found.started) == (old, test.started));
        test = current.unwrap_or(test);
    }
    bail!("the failover test reported no result: see posthouse floating-address status")
}
