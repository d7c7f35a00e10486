//! The history of processor, memory and disk use, and of connections.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The period that a history covers, up to now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PerformancePeriod {
    /// One point per minute.
    #[default]
    Hour,
    /// One point per 5 minutes.
    Day,
    /// One point per 30 minutes.
    Week,
    /// 30 days, with one point per 2 hours.
    Month,
    /// One point per day.
    Year,
}

impl PerformancePeriod {
    pub const ALL: [Self; 5] = [Self::Hour, Self::Day, Self::Week, Self::Month, Self::Year];

    /// Returns the interval over which one point is averaged.
    pub const fn step(self) -> Duration {
        match self {
            Self::Hour => Duration::from_mins(1),
            Self::Day => Duration::from_mins(5),
            Self::Week => Duration::from_mins(30),
            Self::Month => Duration::from_hours(2),
            Self::Year => Duration::from_hours(24),
        }
    }

    /// Returns the number of points in the period.
    pub const fn points(self) -> u32 {
        match self {
            Self::Hour => 60,
            Self::Day => 288,
            Self::Week => 336,
            Self::Month => 360,
            Self::Year => 365,
        }
    }
}

/// The averages of one interval. A value is null if the node did not measure it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PerformancePoint {
    /// The start of the interval, in milliseconds since the Unix epoch.
    pub at: u64,
    /// The use of all processors of the machine, from 0 to 100.
    pub processor_percent: Option<f64>,
    /// The memory in use on the machine, without caches.
    pub memory_used_bytes: Option<u64>,
    /// The memory of the machine.
    pub memory_total_bytes: Option<u64>,
    /// The space that is not available on the data disk.
    pub disk_used_bytes: Option<u64>,
    /// The size of the data disk.
    pub disk_total_bytes: Option<u64>,
    /// The open connections of all protocols except HTTP.
    pub connections: Option<f64>,
}

/// The history of one node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodePerformance {
    /// The host name of the node.
    pub host: String,
    /// One point for each interval of the period, oldest first.
    pub points: Vec<PerformancePoint>,
    /// The reason why the history cannot be read.
    pub error: Option<String>,
}

/// The histories of all nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PerformanceHistory {
    /// The nodes that responded, beginning with the one that received the request.
    pub nodes: Vec<NodePerformance>,
    /// The nodes that did not respond.
    pub silent: Vec<String>,
}

impl PerformanceHistory {
    /// Returns the points as CSV. Values that were not measured are empty.
    pub fn to_csv(&self) -> String {
        let mut text = "node,time,processor_percent,memory_used_bytes,memory_total_bytes,\
            disk_used_bytes,disk_total_bytes,connections\r\n"
            .to_owned();
        for node in &self.nodes {
            text.extend(node.points.iter().map(|point| csv_line(&node.host, point)));
        }
        text
    }
}

/// No cell needs quoting, because host names contain only letters, digits, dots and hyphens.
fn csv_line(host: &str, point: &PerformancePoint) -> String {
    fn cell(value: Option<impl ToString>) -> String {
        value.map(|value| value.to_string()).unwrap_or_default()
    }
    let cells = [
        host.to_owned(),
        cell(posthouse_mime::utc::format(point.at / 1000, "%Y-%m-%dT%H:%M:%SZ")),
        cell(point.processor_percent),
        cell(point.memory_used_bytes),
        cell(point.memory_total_bytes),
        cell(point.disk_used_bytes),
        cell(point.disk_total_bytes),
        cell(point.connections),
    ];
    cells.join(",") + "\r\n"
}
