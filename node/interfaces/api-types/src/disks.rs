//! The API types for the disks of appliances.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The disks of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeDisks {
    /// The node ID.
    pub node: u64,
    /// The host name of the node.
    pub host: String,
    /// The disks; null if the node is not an appliance or did not respond.
    pub disks: Option<DiskStatus>,
    /// The reason why the disks are unknown; empty if they are known.
    pub note: String,
}

/// Where an appliance stores its data, and which other disks it has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskStatus {
    /// The device name of the data disk; null if the data is on the system disk.
    pub data_disk: Option<String>,
    /// The size of the file system that holds the data.
    pub size_bytes: u64,
    /// The free space in that file system.
    pub free_bytes: u64,
    /// The disks of at least 3 GiB that the appliance does not use.
    pub unused: Vec<UnusedDisk>,
    /// The current step of a move to a data disk; null if no move is in progress.
    pub progress: Option<String>,
    /// The reason why the last move failed; null if it did not fail.
    pub problem: Option<String>,
}

/// A disk that an appliance does not use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UnusedDisk {
    /// The device name, such as `sdb`.
    pub name: String,
    /// The vendor and model; empty if the disk does not report them.
    pub model: String,
    /// The size of the disk.
    pub size_bytes: u64,
    /// Whether the disk has neither partitions nor a file system. Only the appliance console can
    /// erase other disks.
    pub blank: bool,
}

/// The request to move the data of an appliance to another disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DataDiskInput {
    /// The node ID.
    pub node: u64,
    /// The device name of a blank disk, such as `sdb`.
    pub disk: String,
}
