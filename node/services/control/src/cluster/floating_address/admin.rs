//! The operations of administrators: the status, the conflict probe and the failover test.

use std::{net::IpAddr, time::Duration};

use futures_util::future::join_all;
use posthouse_api_types::{FailoverTest, FloatingAddressNode, FloatingAddressView};
use posthouse_directory::{FloatingAddresses, NodeInfo};
use posthouse_floating_address::{AddressError, Probe};
use serde::{Deserialize, Serialize};

use super::{FloatingRequest, HolderState};
use crate::{cluster::Cluster, interface::ClusterError};

const STATE_TIMEOUT: Duration = Duration::from_secs(1);
/// This timeout exceeds that of the address service's client.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of probing one address from one node.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ProbeOutcome {
    Unused,
    /// The host with this MAC address responded.
    Owned(String),
    /// The node cannot assign the address, for this reason.
    Rejected(String),
    /// The probe was not carried out, for this reason.
    Unchecked(String),
}

impl Cluster {
    pub(in crate::cluster) async fn floating_address_views(&self) -> Vec<FloatingAddressView> {
        let sites = self.parts.directory.get_all::<FloatingAddresses>().into_iter();
        join_all(sites.map(|(site, config)| self.site_view(site, config))).await
    }

    async fn holder_state(&self, node: u64) -> Option<HolderState> {
        if node != self.parts.node && !self.is_reachable(node) {
            return None;
        }
        self.ask_floating(node, FloatingRequest::State, STATE_TIMEOUT).await.ok()
    }

    async fn site_view(&self, site: String, config: FloatingAddresses) -> FloatingAddressView {
        let members = self.site_members(&site);
        let states = join_all(members.iter().map(|node| self.holder_state(node.id))).await;
        let responses = || {
            members.iter().zip(&states).filter_map(|(node, state)| Some((node.id, state.as_ref()?)))
        };
        let holders = responses().filter(|(_, state)| state.assigned == config.addresses);
        let tests = responses().filter_map(|(_, state)| state.test.clone());
        let active = config.is_active(&self.parts.directory);
        let node_view = |(node, state): (&NodeInfo, &Option<HolderState>)| {
            let reason = match state {
                Some(state) if active => state.problem.clone(),
                Some(_) => Some("the floating address is inactive".to_owned()),
                None => Some("the node does not respond".to_owned()),
            };
            let (host, reachable) = (node.host.clone(), state.is_some());
            FloatingAddressNode { id: node.id, host, reachable, eligible: reason.is_none(), reason }
        };
        FloatingAddressView {
            holder: holders.min_by_key(|(_, state)| state.handing_over).map(|(id, _)| id),
            nodes: members.iter().zip(&states).map(node_view).collect(),
            last_test: tests.max_by_key(|test| test.started),
            site,
            addresses: config.addresses,
            active,
        }
    }

    pub(super) async fn probe_each(
        &self,
        addresses: &[IpAddr],
    ) -> Vec<Result<Probe, AddressError>> {
        join_all(addresses.iter().map(|address| self.floating.service.probe(*address))).await
    }

    pub(super) async fn probe(&self, addresses: &[IpAddr]) -> Vec<ProbeOutcome> {
        let outcome = |result| match result {
            Ok(Probe { owner, .. }) => owner.map_or(ProbeOutcome::Unused, ProbeOutcome::Owned),
            Err(AddressError::Rejected(reason)) => ProbeOutcome::Rejected(reason),
            Err(error) => ProbeOutcome::Unchecked(error.to_string()),
        };
        self.probe_each(addresses).await.into_iter().map(outcome).collect()
    }

    /// Probes the addresses that `site` does not use yet, from all its nodes. A node that cannot
    /// probe does not prevent the change, provided that another node can.
    pub(in crate::cluster) async fn probe_site(
        &self,
        site: &str,
        mut addresses: Vec<IpAddr>,
    ) -> Result<(), ClusterError> {
        let current = self.active_addresses(site);
        addresses.retain(|address| !current.contains(address));
        let members = self.site_members(site);
        let request = FloatingRequest::Probe(addresses.clone());
        let ask = |node: &NodeInfo| {
            self.ask_floating::<Vec<ProbeOutcome>>(node.id, request.clone(), PROBE_TIMEOUT)
        };
        let responses = join_all(members.iter().map(ask)).await;
        let (mut unchecked, mut failures) = (addresses.clone(), Vec::new());
        for (node, response) in members.iter().zip(responses) {
            let node = format!("node {} ({})", node.id, node.host);
            let outcomes = response.unwrap_or_else(|error| vec![ProbeOutcome::Unchecked(error)]);
            for (address, outcome) in addresses.iter().zip(outcomes) {
                match outcome {
                    ProbeOutcome::Unused => unchecked.retain(|other| other != address),
                    ProbeOutcome::Unchecked(reason) => failures.push(format!("{node}: {reason}")),
                    ProbeOutcome::Owned(mac) => {
                        let text =
                            format!("{address} is in use by the host with MAC address {mac}");
                        return Err(ClusterError::Refused(text));
                    }
                    ProbeOutcome::Rejected(reason) => {
                        let text = format!("{node} cannot use {address}: {reason}");
                        return Err(ClusterError::Refused(text));
                    }
                }
            }
        }
        let Some(address) = unchecked.first() else { return Ok(()) };
        let reason = failures.first().map_or("the site has no nodes", String::as_str);
        Err(ClusterError::Unavailable(format!("no node could probe {address}; {reason}")))
    }

    pub(in crate::cluster) async fn request_failover_test(
        &self,
        holder: u64,
    ) -> Result<FailoverTest, ClusterError> {
        let response = self.ask_floating(holder, FloatingRequest::Test, STATE_TIMEOUT).await;
        response.map_err(ClusterError::Unavailable)
    }

    /// Records the start of a test, which makes this node hand the addresses over.
    pub(super) fn begin_failover_test(&self) -> Result<FailoverTest, String> {
        let mut state = self.floating.holder.lock();
        if state.assigned.is_empty() {
            return Err("the node no longer holds the floating address".to_owned());
        }
        let running = state.test.take().filter(|test| test.duration_ms.is_none());
        let test = running.unwrap_or_else(|| FailoverTest {
            started: self.parts.env.clock.now().0,
            old_holder: self.parts.node,
            new_holder: None,
            duration_ms: None,
            error: None,
        });
        Ok(state.test.insert(test).clone())
    }

    pub(super) fn is_failover_test_running(&self) -> bool {
        self.floating.holder.lock().test.as_ref().is_some_and(|test| test.duration_ms.is_none())
    }

    /// Records the result of the running test, if any. `successor` is the node that reports having
    /// the addresses; the test passes if they also respond on the network.
    pub(super) async fn finish_failover_test(
        &self,
        successor: Option<(u64, &[IpAddr])>,
        duration: Duration,
    ) {
        let error = match successor {
            None => Some("no other node took over the address".to_owned()),
            Some((node, addresses)) => {
                let mut outcomes = addresses.iter().zip(self.probe(addresses).await);
                let silent =
                    outcomes.find(|(_, outcome)| !matches!(outcome, ProbeOutcome::Owned(_)));
                silent.map(|(address, _)| {
                    format!(
                        "node {node} has assigned {address}, but it does not respond to node {}. \
                         Check that the switch or hypervisor lets the address move",
                        self.parts.node
                    )
                })
            }
        };
        let mut state = self.floating.holder.lock();
        if let Some(test) = state.test.as_mut().filter(|test| test.duration_ms.is_none()) {
            test.new_holder = successor.map(|(node, _)| node);
            (test.duration_ms, test.error) = (Some(duration.as_millis() as u64), error);
        }
    }
}
