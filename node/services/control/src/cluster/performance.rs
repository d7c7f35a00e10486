//! The history of processor, memory and disk use, and of connections. Each node records its own,
//! outside the replicated data, and queries collect those of all nodes.

mod database;
mod host;

use std::{sync::Arc, time::Duration};

use posthouse_api_types::{NodePerformance, PerformanceHistory, PerformancePeriod};
use posthouse_cluster::Timestamp;
use posthouse_jobs::{Job, fail_run};

use self::{database::Metric, host::ProcessorTime};
use super::{Cluster, requests::NodeRequest, run_blocking};

/// This is shorter than the shortest step, so that a late run leaves no gap.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(30);
/// The interval over which the first sample measures the processor.
const FIRST_INTERVAL: Duration = Duration::from_secs(2);

/// Records samples until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let clock = &cluster.parts.env.clock;
    let mut job = Job::every(SAMPLE_INTERVAL, &cluster.parts.env).start_after(FIRST_INTERVAL);
    let mut previous = ProcessorTime::read(clock.monotonic());
    while job.next_run().await {
        let current = ProcessorTime::read(clock.monotonic());
        let processor = current.zip(previous).and_then(|(now, before)| now.percent_since(before));
        previous = current;
        if let Err(error) = cluster.record_performance(processor).await {
            fail_run(format!("cannot record the performance history: {error:#}"));
        }
    }
}

impl Cluster {
    async fn record_performance(&self, processor: Option<f64>) -> anyhow::Result<()> {
        let connections = self.parts.auth.connections().list().len();
        let now = self.parts.env.clock.now();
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

    pub(super) async fn local_performance(
        &self,
        period: PerformancePeriod,
        until: Timestamp,
    ) -> NodePerformance {
        let path = self.layout.performance_history();
        let read = run_blocking(move || Ok(database::read(&path, period, until)?)).await;
        let error = read.as_ref().err().map(ToString::to_string);
        NodePerformance { host: self.config.host.clone(), points: read.unwrap_or_default(), error }
    }

    /// Returns the histories of all nodes. They cover the same intervals, by this node's clock.
    pub(super) async fn performance(&self, period: PerformancePeriod) -> PerformanceHistory {
        let until = self.parts.env.clock.now();
        let request = NodeRequest::Performance { period, until };
        let (own, (mut nodes, silent)) =
            tokio::join!(self.local_performance(period, until), self.query_peers(&request));
        nodes.insert(0, own);
        PerformanceHistory { nodes, silent }
    }
}
