//! Sends mail to the floating address, and observes which nodes hold it.

use std::{
    collections::BTreeMap,
    io::ErrorKind,
    net::{Ipv4Addr, UdpSocket},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};

use super::{
    Client, FinishedRound, Workload,
    client::{cli, record},
};
use crate::{
    checker::{ViolationKind, tally::Outcomes},
    cluster::{TIMEOUT, TestCluster, wait},
    load::{deliver, message},
    netns::Namespace,
    wire::{LineStream, Smtp},
};

/// The host number of the floating address.
const FLOATING_HOST: usize = 100;
/// The time within which a former holder loses the address, according to the guide.
const MAX_OVERLAP: Duration = Duration::from_secs(5);

struct Sender {
    address: Ipv4Addr,
    sent: Outcomes,
}

pub(super) fn set_up_sender(cluster: &TestCluster, _: &Client) -> Result<Box<dyn Workload>> {
    let address = cluster.hosts.as_ref().context("no namespaces")?.ip(FLOATING_HOST);
    wait(TIMEOUT, || cli(cluster, &format!("floating-address set --site main {address}")))?;
    Ok(Box::new(Sender { address, sent: Outcomes::new() }))
}

impl Sender {
    fn connect(&self, timeout: Duration) -> Result<Smtp> {
        Smtp::greet(LineStream::plain_with_timeout((self.address, 25).into(), timeout)?)
    }
}

impl Workload for Sender {
    fn operate(&mut self, client: &Client, id: &str) -> Result<()> {
        let mut smtp = self.connect(client.timeout)?;
        record(&mut self.sent, id, Ok(deliver(&mut smtp, &client.user, &message(id)).0))
    }

    fn check(&mut self, client: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        let received = client.subjects(&client.user, "INBOX")?;
        round.report.tally("floating address: messages", &self.sent, &received);
        if let Err(error) = wait(TIMEOUT, || self.connect(MAX_OVERLAP)) {
            let text = format!("the floating address does not respond: {error:#}");
            round.report.add_violation(ViolationKind::FloatingAddress, text);
        }
        Ok(())
    }
}

struct Observer {
    address: Ipv4Addr,
    hosts: Vec<Namespace>,
    overlaps: Overlaps,
}

pub(super) fn set_up_observer(cluster: &TestCluster, _: &Client) -> Result<Box<dyn Workload>> {
    let network = cluster.hosts.as_ref().context("no namespaces")?;
    let hosts = (1..=cluster.count()).map(|node| network.namespace(node)).collect();
    let address = network.ip(FLOATING_HOST);
    Ok(Box::new(Observer { address, hosts, overlaps: Overlaps::default() }))
}

impl Observer {
    /// Returns the nodes whose kernel has the address, which is what allows a socket to bind it.
    fn holders(&self) -> Result<Vec<usize>> {
        let mut holders = Vec::new();
        for (host, node) in self.hosts.iter().zip(1..) {
            match host.run(|| Ok(UdpSocket::bind((self.address, 0))))? {
                Ok(_) => holders.push(node),
                Err(error) => ensure!(error.kind() == ErrorKind::AddrNotAvailable, error),
            }
        }
        Ok(holders)
    }
}

impl Workload for Observer {
    fn operate(&mut self, _: &Client, _: &str) -> Result<()> {
        self.overlaps.observe(&self.holders()?, Instant::now());
        Ok(())
    }

    fn check(&mut self, _: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        let Overlaps { longest, held, .. } = self.overlaps;
        round.report.workloads.insert("floating address: samples with a holder".to_owned(), held);
        if longest > MAX_OVERLAP {
            let text = format!("two nodes held the floating address for {longest:.1?}");
            round.report.add_violation(ViolationKind::FloatingAddress, text);
        }
        let settled = wait(TIMEOUT, || {
            let holders = self.holders()?;
            ensure!(holders.len() == 1, "the floating address is held by the nodes {holders:?}");
            Ok(())
        });
        if let Err(error) = settled {
            round.report.add_violation(ViolationKind::FloatingAddress, format!("{error:#}"));
        }
        Ok(())
    }
}

/// Measures how long two nodes hold the address together.
#[derive(Default)]
struct Overlaps {
    /// When each pair of current holders was first seen.
    since: BTreeMap<(usize, usize), Instant>,
    longest: Duration,
    /// The number of samples with a holder.
    held: u64,
}

impl Overlaps {
    fn observe(&mut self, holders: &[usize], now: Instant) {
        self.held += u64::from(!holders.is_empty());
        self.since.retain(|(one, other), _| holders.contains(one) && holders.contains(other));
        for &one in holders {
            for &other in holders.iter().filter(|other| **other > one) {
                let since = *self.since.entry((one, other)).or_insert(now);
                self.longest = self.longest.max(now - since);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlap_lasts_while_the_same_two_nodes_hold_the_address() {
        let (mut overlaps, start) = (Overlaps::default(), Instant::now());
        let samples: [&[usize]; 7] = [&[1, 2], &[1], &[1, 2], &[1, 2, 3], &[1, 2], &[2, 3], &[]];
        for (holders, second) in samples.into_iter().zip(0..) {
            overlaps.observe(holders, start + Duration::from_secs(second));
        }
        assert_eq!((overlaps.longest.as_secs(), overlaps.held), (2, 6));
    }
}
