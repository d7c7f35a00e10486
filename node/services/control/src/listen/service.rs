//! Moves the listeners of one service to the addresses of a [`ListenPlan`] while the node runs.

use std::{io, net::SocketAddr, sync::Arc};

use anyhow::{Result, bail};
use futures_util::future::join_all;
use posthouse_datadir::Port;
use posthouse_net::{BindDiagnosis, ServerFuture};
use tokio::{net::TcpListener, task::JoinHandle};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{ListenPlan, UnboundPort, UnboundPorts, bind};

const OVERRIDE_REMEDY: &str = "remove the cause, or choose another port or address under System › \
    Services; the node keeps trying";

/// Serves a service's protocol on a listener until the token is cancelled.
pub type ServeFn = Arc<dyn Fn(TcpListener, CancellationToken) -> ServerFuture + Send + Sync>;

/// A listener and the task that serves it.
struct Server {
    /// The address in the plan. Its port is 0 if the operating system chooses one.
    planned: SocketAddr,
    bound: SocketAddr,
    stop: DropGuard,
    task: JoinHandle<()>,
}

struct BindFailure {
    address: SocketAddr,
    error: io::Error,
}

/// The listeners of one service.
pub struct ServiceListeners {
    port: Port,
    serve: ServeFn,
    unbound: UnboundPorts,
    servers: Vec<Server>,
    /// The previous plan. Working listeners are interrupted at most once for each plan.
    previous: ListenPlan,
}

impl ServiceListeners {
    pub fn new(port: Port, serve: ServeFn, unbound: UnboundPorts) -> Self {
        Self { port, serve, unbound, servers: Vec::new(), previous: ListenPlan::default() }
    }

    /// Returns the addresses on which the service is listening.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.servers.iter().map(|server| server.bound).collect()
    }

    /// Applies the first plan. Fails if an address of `node.toml` can never be bound.
    pub async fn start(&mut self, plan: &ListenPlan) -> Result<()> {
        let failures = self.switch_to(plan).await;
        for BindFailure { address, error } in failures.iter().filter(|_| self.is_essential(plan)) {
            let BindDiagnosis { reason, remedy, transient } =
                BindDiagnosis::from_error(*address, error);
            if !transient {
                bail!("{} cannot listen on {address}: {reason}; {remedy}", self.port.name());
            }
        }
        self.report(plan, failures);
        Ok(())
    }

    /// Applies a plan, or retries it. The previous listeners stay until all new ones are bound.
    pub async fn apply(&mut self, plan: &ListenPlan) {
        let failures = self.switch_to(plan).await;
        self.report(plan, failures);
    }

    /// Closes all listeners, and waits for their connections to end.
    pub async fn close(&mut self) {
        self.close_except(&[]).await;
    }

    async fn switch_to(&mut self, plan: &ListenPlan) -> Vec<BindFailure> {
        // A server that has panicked is started again.
        self.servers.retain(|server| !server.task.is_finished());
        let is_new = std::mem::replace(&mut self.previous, plan.clone()) != *plan;
        let mut failures = self.open(&plan.addresses, plan).await;
        if is_new && failures.iter().any(|failure| self.may_obstruct(failure, plan)) {
            let closed = self.close_except(&plan.addresses).await;
            failures = self.open(&plan.addresses, plan).await;
            if !failures.is_empty() {
                self.open(&closed, &ListenPlan::default()).await;
            }
        }
        if failures.is_empty() {
            self.close_except(&plan.addresses).await;
        } else if self.servers.is_empty() {
            self.open(&plan.fallback, plan).await;
        }
        failures
    }

    /// Returns whether an obsolete listener of this service may hold the port. A wildcard address
    /// and a specific one cannot be bound at the same time.
    fn may_obstruct(&self, failure: &BindFailure, plan: &ListenPlan) -> bool {
        let obstructs = |server: &Server| {
            server.bound.port() == failure.address.port()
                && !plan.addresses.contains(&server.planned)
        };
        failure.error.kind() == io::ErrorKind::AddrInUse && self.servers.iter().any(obstructs)
    }

    /// Starts a server on each of the addresses that has none.
    async fn open(&mut self, addresses: &[SocketAddr], plan: &ListenPlan) -> Vec<BindFailure> {
        let mut failures = Vec::new();
        for &address in addresses {
            if self.servers.iter().all(|server| server.planned != address)
                && let Err(error) = self.open_one(address, plan).await
            {
                failures.push(BindFailure { address, error });
            }
        }
        // An override lists the addresses of all nodes, so only one has to belong to this node.
        let is_foreign = |one: &BindFailure| one.error.kind() == io::ErrorKind::AddrNotAvailable;
        if plan.is_overridden
            && failures.iter().filter(|one| is_foreign(one)).count() < addresses.len()
        {
            failures.retain(|one| !is_foreign(one));
        }
        failures
    }

    async fn open_one(&mut self, planned: SocketAddr, plan: &ListenPlan) -> io::Result<()> {
        if plan.reserved.contains(&planned.port()) {
            let reason = "the port is reserved for the admin console or cluster traffic";
            return Err(io::Error::other(reason));
        }
        let listener = bind(planned).await?;
        let bound = listener.local_addr()?;
        let stop = CancellationToken::new();
        let task = tokio::spawn((self.serve)(listener, stop.clone()));
        self.servers.push(Server { planned, bound, stop: stop.drop_guard(), task });
        Ok(())
    }

    /// Closes the listeners whose addresses are not in `kept`, and returns their addresses.
    async fn close_except(&mut self, kept: &[SocketAddr]) -> Vec<SocketAddr> {
        let mut addresses = Vec::new();
        let mut tasks = Vec::new();
        for server in self.servers.extract_if(.., |server| !kept.contains(&server.planned)) {
            drop(server.stop);
            addresses.push(server.planned);
            tasks.push(server.task);
        }
        join_all(tasks).await;
        addresses
    }

    fn is_essential(&self, plan: &ListenPlan) -> bool {
        !plan.is_overridden && !self.port.is_nntp()
    }

    fn report(&self, plan: &ListenPlan, failures: Vec<BindFailure>) {
        let is_moving = self.servers.iter().any(|server| !plan.addresses.contains(&server.planned));
        let essential = self.is_essential(plan) && !is_moving;
        let problem = |BindFailure { address, error }| {
            let mut diagnosis = BindDiagnosis::from_error(address, &error);
            if plan.is_overridden {
                diagnosis.remedy = OVERRIDE_REMEDY.to_owned();
            }
            UnboundPort::new(self.port, address, diagnosis, essential)
        };
        self.unbound.replace(self.port, failures.into_iter().map(problem).collect());
    }
}

#[cfg(test)]
mod tests {
    use posthouse_datadir::{NodeConfig, PortProfile};
    use posthouse_directory::ServiceOverride;

    use super::*;

    /// An address from the documentation range, which no machine has.
    const FOREIGN: &str = "192.0.2.7";

    fn service() -> ServiceListeners {
        let serve: ServeFn = Arc::new(|listener, stop| {
            Box::pin(async move {
                stop.cancelled().await;
                drop(listener);
            })
        });
        ServiceListeners::new(Port::Pop3, serve, UnboundPorts::default())
    }

    fn plan_for(config: &NodeConfig, port: u16, addresses: &[&str]) -> ListenPlan {
        let addresses = addresses.iter().map(|text| text.parse().unwrap()).collect();
        let stored = ServiceOverride { disabled: false, port: Some(port), addresses };
        ListenPlan::new(Port::Pop3, config, &stored)
    }

    fn config() -> NodeConfig {
        NodeConfig { profile: PortProfile::Free, ..NodeConfig::default() }
    }

    fn plan(port: u16, addresses: &[&str]) -> ListenPlan {
        plan_for(&config(), port, addresses)
    }

    async fn occupy(ip: &str) -> (TcpListener, u16) {
        let listener = TcpListener::bind((ip, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        (listener, port)
    }

    #[tokio::test]
    async fn previous_listener_stays_until_the_new_port_is_free() {
        let mut service = service();
        service.start(&plan(0, &[])).await.unwrap();
        let before = service.addresses();
        let (occupant, port) = occupy("127.0.0.1").await;
        service.apply(&plan(port, &[])).await;
        assert_eq!(service.addresses(), before);
        assert_eq!(service.unbound.problems()[0].address.port(), port);
        assert!(service.unbound.first_essential().is_none());
        drop(occupant);
        service.apply(&plan(port, &[])).await;
        assert_eq!(service.addresses(), [SocketAddr::from(([127, 0, 0, 1], port))]);
        assert!(service.unbound.problems().is_empty());
    }

    #[tokio::test]
    async fn busy_port_at_startup_falls_back_to_the_default_port_on_the_same_address() {
        let (_occupant, port) = occupy("127.0.0.2").await;
        let mut service = service();
        service.start(&plan(port, &["127.0.0.2"])).await.unwrap();
        assert_eq!(service.addresses()[0].ip().to_string(), "127.0.0.2");
        assert_eq!(service.unbound.problems().len(), 1);
    }

    #[tokio::test]
    async fn addresses_of_other_nodes_are_a_problem_only_if_none_is_left() {
        for (addresses, listeners, problems) in
            [(&[FOREIGN, "127.0.0.2"][..], 1, 0), (&[FOREIGN], 0, 1)]
        {
            let mut service = service();
            service.start(&plan(0, addresses)).await.unwrap();
            let found = (service.addresses().len(), service.unbound.problems().len());
            assert_eq!(found, (listeners, problems), "{addresses:?}");
        }
    }

    #[tokio::test]
    async fn listener_that_obstructs_its_successor_is_replaced_or_restored() {
        let (occupant, port) = occupy("127.0.0.3").await;
        let mut service = service();
        service.start(&plan(port, &["127.0.0.2"])).await.unwrap();
        let before = service.addresses();
        service.apply(&plan(port, &["127.0.0.3"])).await;
        assert_eq!((service.addresses(), service.unbound.problems().len()), (before, 1));
        drop(occupant);
        // The IPv4-mapped form conflicts with the old listener, as a wildcard would.
        service.apply(&plan(port, &["::ffff:127.0.0.2"])).await;
        assert!(service.addresses()[0].is_ipv6() && service.unbound.problems().is_empty());
    }

    #[tokio::test]
    async fn admin_port_is_not_taken_while_it_is_unbound() {
        let port = occupy("127.0.0.1").await.1;
        let mut config = config();
        config.listen.insert(Port::Admin, vec![SocketAddr::from(([127, 0, 0, 1], port))]);
        let mut service = service();
        service.start(&plan_for(&config, port, &[])).await.unwrap();
        assert!(service.unbound.problems()[0].reason.contains("reserved"));
    }
}
