//! Light clients for the features that the main load does not use. Each has its own thread and, in
//! every round, a new user.

use std::{sync::Arc, thread::JoinHandle, time::Duration};

use anyhow::{Context, Result, anyhow};

use super::{Load, LoadState};
use crate::{
    checker::CheckReport,
    cluster::{TIMEOUT, TestCluster},
    history::OpRecord,
};

mod archive;
mod backup;
mod client;
mod collection;
mod ews;
mod floating_address;
mod jmap;
mod mailing_list;
mod pop3_server;
mod quarantine;
mod recoverable_items;

use client::Client;

/// How long a workload sleeps after each iteration.
const THINK_TIME: Duration = Duration::from_millis(400);

trait Workload: Send {
    /// Performs the operations for one new item and records their outcomes. An error means that the
    /// next operation could not be attempted.
    fn operate(&mut self, client: &Client, id: &str) -> Result<()>;

    /// Compares the recorded outcomes with the state of the healed cluster.
    fn check(&mut self, client: &Client, round: &mut FinishedRound<'_>) -> Result<()>;
}

struct FinishedRound<'a> {
    cluster: &'a TestCluster,
    /// The history of the main load.
    history: &'a [OpRecord],
    report: &'a mut CheckReport,
}

/// A workload that [`LoadOptions`](super::LoadOptions) can select.
#[derive(Clone, Copy, Debug)]
pub struct WorkloadKind {
    pub name: &'static str,
    set_up: fn(&TestCluster, &Client) -> Result<Box<dyn Workload>>,
}

impl WorkloadKind {
    /// All workloads. Collection and the quarantine need network namespaces, and the floating
    /// address also needs address services.
    pub const ALL: &[Self] = &[
        Self { name: "archive", set_up: archive::set_up },
        Self { name: "jmap", set_up: jmap::set_up },
        Self { name: "ews", set_up: ews::set_up },
        Self { name: "list", set_up: mailing_list::set_up },
        Self { name: "collection", set_up: collection::set_up },
        Self { name: "quarantine", set_up: quarantine::set_up },
        Self { name: "recoverable", set_up: recoverable_items::set_up },
        Self { name: "backup", set_up: backup::set_up },
        Self { name: "floating", set_up: floating_address::set_up_sender },
        Self { name: "holders", set_up: floating_address::set_up_observer },
    ];

    /// Returns the workloads with these comma-separated names.
    pub fn named(names: &str) -> Result<Vec<Self>> {
        let find = |name| {
            let kind = Self::ALL.iter().find(|kind| kind.name == name);
            kind.copied().with_context(|| format!("{name} is not a workload"))
        };
        names.split_terminator(',').map(find).collect()
    }
}

type Worker = (Box<dyn Workload>, Client);

/// The workloads of a [`Load`], which run until it is stopped.
#[derive(Default)]
pub struct Workloads(Vec<JoinHandle<Worker>>);

impl Workloads {
    pub(super) fn start(cluster: &TestCluster, shared: &Arc<LoadState>) -> Result<Self> {
        let set_up = |kind: &WorkloadKind| {
            let client = Client::new(shared.clone(), kind.name);
            client.add_user(&client.user)?;
            let workload = (kind.set_up)(cluster, &client);
            anyhow::Ok((workload.with_context(|| format!("set-up of {}", kind.name))?, client))
        };
        let workers = shared.options.workloads.iter().map(set_up).collect::<Result<Vec<_>>>()?;
        let spawn = |worker| {
            let shared = shared.clone();
            std::thread::spawn(move || run(&shared, worker))
        };
        Ok(Self(workers.into_iter().map(spawn).collect()))
    }

    /// Checks all workloads through one node. The load must have been stopped.
    pub fn check(
        self,
        cluster: &TestCluster,
        node: usize,
        history: &[OpRecord],
        report: &mut CheckReport,
    ) -> Result<()> {
        let join = |thread: JoinHandle<Worker>| thread.join().map_err(|_| anyhow!("a panic"));
        let workers = self.0.into_iter().map(join).collect::<Result<Vec<_>>>()?;
        cluster.wait_until_delivered()?;
        let mut round = FinishedRound { cluster, history, report };
        for (mut workload, mut client) in workers {
            (client.node, client.timeout) = (node, TIMEOUT);
            let result = workload.check(&client, &mut round);
            result.with_context(|| format!("check of {}", client.user))?;
        }
        Ok(())
    }
}

fn run(shared: &LoadState, (mut workload, mut client): Worker) -> Worker {
    client.timeout = shared.options.timeout;
    let (mut iterations, mut failures) = (0, Vec::new());
    while !shared.is_stopped() {
        iterations += 1;
        client.node = client.node % shared.count() + 1;
        failures.extend(workload.operate(&client, &format!("{}-{iterations}", client.user)).err());
        std::thread::sleep(THINK_TIME);
    }
    if let Some(error) = failures.last().filter(|_| failures.len() == iterations) {
        println!("  every iteration of {} failed: {error:#}", client.user);
    }
    (workload, client)
}

impl Load {
    /// Takes the workloads, so that they can be checked after [`Load::finish`].
    pub fn take_workloads(&mut self) -> Workloads {
        std::mem::take(&mut self.workloads)
    }
}
