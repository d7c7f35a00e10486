//! The history of processor, memory and disk use, and of connections. Each node records its own,
//! outside the replicated data, and queries collect those of all nodes.

mod database;
mod host;

use std::{sync::Arc, time::Duration};

use posthouse_api_types::{NodePerformance, PerformanceHistory, PerformancePeriod};
use posthouse_cluster::Timestamp;
use posthouse_jobs::{Job, fail_run};
use serde::{Deserialize, Serialize};

use self::{database::Metric, host::ProcessorTime};
use super::{Answers, Nodes, Query};
use crate::cluster::run_blocking;

/// This is shorter than the shortest step, so that a late run leaves no gap.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(30);
/// The interval over which the first sample measures the processor.
const FIRST_INTERVAL: Duration = Duration::from_secs(2);

/// Records samples until the future is dropped.
pub(crate) async fn run(node: Arc<Nodes>) {
    let clock = &node.state.env.clock;
    let mut job = Job::every(SAMPLE_INTERVAL, &node.state.env).start_after(FIRST_INTERVAL);
    let mut previous = ProcessorTime::read(clock.monotonic());
    while job.next_run().await {
        let current = ProcessorTime::read(clock.monotonic());
        let processor = current.zip(previous).and_then(|(now, before)| now.percent_since(before));
        previous = current;
        if let Err(error) = node.record_performance(processor).await {
            fail_run(format!("cannot record the performance history: {error:#}"));
        }
    }
}

impl Nodes {
    async fn record_performance(&self, processor: Option<f64>) -> anyhow::Result<()> {
        let connections = self.state.auth.connections().list().len();
        let now = self.state.env.clock.now();
        let layout = self.layout.clone();
        run_blocking(move || {
            let mut sample = vec![(Metric::Connections, connections as f64)];
            sample.extend(processor.map(|percent| (Metric::Processor, percent)));
            for (usage, used, total) in [
                (host::memory(), Metric::MemoryUsed, Metric::MemoryTotal),
                (host::disk(&layout.data), Metric::DiskUsed, Metric::DiskTotal),
            ] {
                if let Some(usage) = usage {
                    sample.extend([(used, usage.used as f64), (total, usage.total as f64)]);
                }
            }
            Ok(database::record(&layout.performance_history(), now, &sample)?)
        })
        .await
    }

    /// Returns the histories of all nodes. They cover the same intervals, by this node's clock.
    pub async fn performance(&self, period: PerformancePeriod) -> PerformanceHistory {
        let until = self.state.env.clock.now();
        let Answers { items: nodes, silent } = self.ask_all(Performance { period, until }).await;
        PerformanceHistory { nodes, silent }
    }
}

/// Returns a node's history for the period that ends with `until`.
#[derive(Serialize, Deserialize)]
pub(super) struct Performance {
    period: PerformancePeriod,
    until: Timestamp,
}

impl Query for Performance {
    type Item = NodePerformance;
    const NAME: &'static str = "Performance";

    async fn answer(&self, node: &Nodes) -> anyhow::Result<Vec<NodePerformance>> {
        let (path, period, until) = (node.layout.performance_history(), self.period, self.until);
        let read = run_blocking(move || Ok(database::read(&path, period, until)?)).await;
        let error = read.as_ref().err().map(ToString::to_string);
        let points = read.unwrap_or_default();
        Ok(vec![NodePerformance { host: node.host.clone(), points, error }])
    }
}
