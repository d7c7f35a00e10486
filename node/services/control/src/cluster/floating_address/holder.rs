//! Requests the lease, and assigns and releases the addresses through the address service.

use std::{net::IpAddr, sync::Arc, time::Duration};

use posthouse_directory::{MembershipState, NodeInfo};
use posthouse_floating_address::AddressError;

use super::{
    lease::{Fitness, LEASE_DURATION, Lease, REPORT_INTERVAL, Verdict},
    sockets,
};
use crate::cluster::{Cluster, run_blocking};

/// The polling interval while the site has no floating address.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which a node without the lease checks that its address service responds.
const SERVICE_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How long the kernel keeps an address after its lease has expired. A running node uses this time
/// to close the connections of its clients.
const LIFETIME_MARGIN: Duration = Duration::from_secs(1);
/// The minimum interval between two renewals in the kernel, each of which runs `ip`. It is shorter
/// than [`LIFETIME_MARGIN`], so the address still outlasts the lease.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(600);
/// How long a store may be unavailable before the node is degraded. It outlasts an election.
const STORE_GRACE: Duration = Duration::from_secs(5);
/// How long a stopping holder waits to learn that it has a successor.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a failover test waits for a successor. The holder serves clients meanwhile, so the test
/// can outlast an election or a stalled node.
const TEST_TIMEOUT: Duration = Duration::from_secs(10);
const HANDOVER_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Takes part in the lease protocol of this node's site until the future is dropped.
pub(in crate::cluster) async fn run(cluster: Arc<Cluster>) {
    let mut holder = Holder::new(&cluster, String::new(), Vec::new());
    loop {
        let node = cluster.own_info().filter(NodeInfo::is_member).unwrap_or_default();
        let addresses = cluster.active_addresses(&node.site);
        if (&node.site, &addresses) != (&holder.site, &holder.addresses) {
            holder = holder.reconfigure(node.site, addresses).await;
        }
        if !holder.addresses.is_empty() {
            holder.step(node.state).await;
        }
        let is_held = !cluster.floating.holder.lock().assigned.is_empty();
        metrics::gauge!("posthouse_floating_address_held").set(f64::from(is_held));
        holder.pause().await;
    }
}

/// This node's part in the protocol, for one configuration.
struct Holder<'a> {
    cluster: &'a Cluster,
    site: String,
    addresses: Vec<IpAddr>,
    lease: Lease,
    /// The reason why the address service cannot assign the addresses.
    service_problem: Option<String>,
    next_service_check: Duration,
    next_renewal: Duration,
    /// The last time at which all stores of the site were available.
    stores_available: Duration,
    /// The start of the failover test that is running.
    test_started: Option<Duration>,
}

impl<'a> Holder<'a> {
    fn new(cluster: &'a Cluster, site: String, addresses: Vec<IpAddr>) -> Self {
        let service_problem = Some("the address service has not been checked yet".to_owned());
        cluster.floating.holder.lock().problem.clone_from(&service_problem);
        Self {
            cluster,
            site,
            addresses,
            lease: Lease::default(),
            service_problem,
            next_service_check: Duration::ZERO,
            next_renewal: Duration::ZERO,
            stores_available: cluster.parts.env.clock.monotonic(),
            test_started: None,
        }
    }

    fn now(&self) -> Duration {
        self.cluster.parts.env.clock.monotonic()
    }

    /// Waits until the next report is due. A handover proceeds as quickly as possible.
    async fn pause(&self) {
        let stop = &self.cluster.stop;
        let pause = self.cluster.parts.env.clock.sleep(match self.addresses.is_empty() {
            true => IDLE_INTERVAL,
            false if self.lease.is_handing_over() => HANDOVER_POLL_INTERVAL,
            false => REPORT_INTERVAL,
        });
        if stop.is_cancelled() {
            pause.await;
        } else {
            stop.run_until_cancelled(pause).await;
        }
    }

    /// Releases the addresses that are no longer configured. If some remain, so does the lease.
    async fn reconfigure(self, site: String, addresses: Vec<IpAddr>) -> Self {
        let retained = if site == self.site { addresses.as_slice() } else { &[] };
        self.cluster.release_all_except(retained).await;
        if self.cluster.floating.holder.lock().assigned.is_empty() {
            self.cluster.finish_failover_test(None, Duration::ZERO).await;
            return Self::new(self.cluster, site, addresses);
        }
        Self { addresses, ..self }
    }

    async fn step(&mut self, membership: MembershipState) {
        if self.lease.remaining(self.now()).is_none() && self.now() >= self.next_service_check {
            self.service_problem = self.check_service().await.err().map(|error| error.to_string());
            self.next_service_check = self.now() + SERVICE_CHECK_INTERVAL;
        }
        let (fitness, problem) = self.fitness(membership).unzip();
        self.cluster.floating.holder.lock().problem = problem;
        if self.cluster.is_failover_test_running() {
            self.test_started = self.test_started.or(Some(self.now()));
        }
        let fitness = self.test_started.map_or(fitness, |_| Some(Fitness::Unfit));

        let sent = self.now();
        let report = self.lease.report(fitness.unwrap_or(Fitness::Ready), sent);
        let verdict = self.cluster.request_lease(&self.site, report).await;
        let now = self.now();
        if verdict.is_some_and(|verdict| self.lease.apply(verdict, sent, now))
            && let Err(error) = self.assign().await
        {
            tracing::error!(target: "error", %error, "cannot assign the floating address");
            (self.lease, self.service_problem) = (Lease::default(), Some(error.to_string()));
            self.next_service_check = self.now() + SERVICE_CHECK_INTERVAL;
        }
        if self.lease.remaining(self.now()).is_none() {
            self.lease.clear_grant();
            self.cluster.release_floating_addresses().await;
        }
        self.cluster.floating.holder.lock().handing_over = self.lease.is_handing_over();
        self.advance_test(verdict).await;
    }

    /// Returns the fitness and its reason, or `None` if the node is ready.
    fn fitness(&mut self, membership: MembershipState) -> Option<(Fitness, String)> {
        let (cluster, now) = (self.cluster, self.now());
        let store_problem = cluster.store_problem(&self.site);
        if store_problem.is_none() {
            self.stores_available = now;
        }
        let unfit = match membership {
            _ if cluster.stop.is_cancelled() => Some("the node is stopping".to_owned()),
            MembershipState::Active => self.service_problem.clone(),
            _ => Some("the node is draining".to_owned()),
        };
        unfit.map(|reason| (Fitness::Unfit, reason)).or_else(|| {
            let store_problem = store_problem.filter(|_| now > self.stores_available + STORE_GRACE);
            let problem = cluster.listener_problem(&self.addresses).or(store_problem);
            problem.map(|reason| (Fitness::Degraded, reason))
        })
    }

    /// Checks the address service. The release also removes an address that a killed process has
    /// left behind. A probe sends packets, so it is repeated only after a failure.
    async fn check_service(&self) -> Result<(), AddressError> {
        self.cluster.release_floating_addresses().await;
        for address in &self.addresses {
            self.cluster.floating.service.release(*address).await?;
        }
        if self.service_problem.is_some() {
            self.cluster
                .probe_each(&self.addresses)
                .await
                .into_iter()
                .try_for_each(|probe| probe.map(drop))?;
        }
        Ok(())
    }

    async fn assign(&mut self) -> Result<(), AddressError> {
        let floating = &self.cluster.floating;
        // The addresses are recorded first, so that they are released even after a partial failure.
        let before =
            std::mem::replace(&mut floating.holder.lock().assigned, self.addresses.clone());
        if before == self.addresses && self.now() < self.next_renewal {
            return Ok(());
        }
        self.next_renewal = self.now() + RENEWAL_INTERVAL;
        for address in &self.addresses {
            let Some(remaining) = self.lease.remaining(self.now()) else { break };
            let assignment = floating.service.assign(*address, remaining + LIFETIME_MARGIN).await?;
            if !before.contains(address) {
                tracing::info!(target: "operation", %address, interface = assignment.interface,
                    "this node now holds the floating address");
            }
        }
        Ok(())
    }

    /// Ends a running failover test when the addresses have left, or if no node will take them.
    async fn advance_test(&mut self, verdict: Option<Verdict>) {
        let Some(started) = self.test_started else { return };
        let elapsed = self.now() - started;
        let is_held = self.lease.remaining(self.now()).is_some();
        if is_held && (self.lease.is_handing_over() || elapsed < TEST_TIMEOUT) {
            return;
        }
        let successor = match verdict {
            Some(Verdict::HeldBy(node)) => Some((node, self.addresses.as_slice())),
            _ => None,
        };
        self.cluster.finish_failover_test(successor, elapsed).await;
        self.test_started = None;
    }
}

impl Cluster {
    /// Waits until another node has taken over the floating addresses, if one can. The node must be
    /// stopping, which makes it unfit, and its services must still be running.
    pub async fn hand_over_floating_addresses(&self) {
        let clock = &self.parts.env.clock;
        let started = clock.monotonic();
        let is_pending = || {
            let state = self.floating.holder.lock();
            let timeout = if state.handing_over { LEASE_DURATION } else { SUCCESSOR_TIMEOUT };
            !state.assigned.is_empty() && clock.monotonic() < started + timeout
        };
        while is_pending() {
            clock.sleep(HANDOVER_POLL_INTERVAL).await;
        }
    }

    /// Closes the connections to the floating addresses, and removes the addresses.
    pub async fn release_floating_addresses(&self) {
        self.release_all_except(&[]).await;
    }

    async fn release_all_except(&self, retained: &[IpAddr]) {
        let mut addresses = self.floating.holder.lock().assigned.clone();
        addresses.retain(|address| !retained.contains(address));
        if addresses.is_empty() {
            return;
        }
        let local = addresses.clone();
        if let Err(error) = run_blocking(move || Ok(sockets::close_connections(&local)?)).await {
            tracing::warn!(target: "warning",
                "cannot close the connections to the floating address: {error:#}");
        }
        for address in addresses {
            match self.floating.service.release(address).await {
                Ok(()) => {
                    tracing::info!(target: "operation", %address, "released the floating address");
                }
                Err(error) => tracing::warn!(target: "warning", %address, %error,
                    "cannot release the floating address; it expires within five seconds"),
            }
        }
        self.floating.holder.lock().assigned.retain(|address| retained.contains(address));
    }
}
