//! Runs a simulated phone beside the other load clients.

use std::{sync::atomic::Ordering, thread::JoinHandle};

use anyhow::{Context, Result, anyhow};

use super::{Load, NodeEndpoint};
use crate::{
    activesync::{
        Connection, Phone,
        simulation::{Simulation, USER},
    },
    cluster::{TIMEOUT, TestCluster, wait},
};

type Route = Box<dyn Fn(usize, &Connection) -> Option<Connection> + Send>;

/// A phone that acts until its [`Load`] is stopped.
pub struct PhoneLoad(JoinHandle<Result<Simulation<Route>>>);

impl Load {
    /// Sets up a phone, which then sends each request to a random node. If it `edits_mail`, the
    /// history of the other clients cannot be checked.
    pub fn start_phone(
        &self,
        cluster: &TestCluster,
        seed: u64,
        edits_mail: bool,
    ) -> Result<PhoneLoad> {
        let endpoint = NodeEndpoint::for_node(cluster, 1)?;
        let mut connection = Connection::to(endpoint.https, endpoint.tls, USER, "simulated");
        connection.repeats_requests = true;
        let phone = Phone::new(connection).provisioned()?;
        let (nodes, shared) = (self.shared.clone(), self.shared.clone());
        let route: Route = Box::new(move |number, connection| {
            let NodeEndpoint { https, tls, .. } = nodes.endpoint(number % nodes.count() + 1)?;
            // A phone that is stuck on a frozen node would exercise nothing.
            let timeout = if nodes.is_stopped() { TIMEOUT } else { nodes.options.timeout };
            Some(Connection { address: https, tls, timeout, ..connection.clone() })
        });
        let mut simulation = Simulation::new(phone, &shared.options.tag, seed, route);
        simulation.edits_mail = edits_mail;
        Ok(PhoneLoad(std::thread::spawn(move || {
            while !shared.is_stopped() {
                simulation.step()?;
                shared.phone_actions.fetch_add(1, Ordering::Relaxed);
                // The checks read all that the phone has ever sent, so it must not send too much.
                std::thread::sleep(shared.options.think_time * 4);
            }
            Ok(simulation)
        })))
    }

    /// Returns the number of actions that the phone has completed.
    pub fn phone_actions(&self) -> u64 {
        self.shared.phone_actions.load(Ordering::Relaxed)
    }

    /// Waits until the phone has completed `more` further actions.
    pub fn wait_for_phone(&self, phone: &PhoneLoad, more: u64) -> Result<()> {
        let count = || self.phone_actions();
        let goal = count() + more;
        // If the phone has failed, `PhoneLoad::check` reports why.
        wait(TIMEOUT * 2, || {
            (count() >= goal || phone.0.is_finished()).then_some(()).context("the phone is stuck")
        })
    }
}

impl PhoneLoad {
    /// Checks that the phone ends up equal to the server, and returns the number of responses that
    /// it has lost. The load must have been stopped.
    pub fn check(self, cluster: &TestCluster) -> Result<u64> {
        let mut simulation = self.0.join().map_err(|_| anyhow!("the phone has panicked"))??;
        cluster.wait_until_delivered()?;
        simulation.check()?;
        Ok(simulation.lost_responses)
    }
}
