//! Exchange ActiveSync 14.0, 14.1 and 16.1 (MS-ASHTTP, MS-ASCMD).
//!
//! [`router`] decodes a request with [`wbxml`] and dispatches it to a module of `commands` or to
//! `sync`. The modules of `items` translate between WBXML and the item model. No request depends on
//! the memory of one node, so any node answers any device.
#![forbid(unsafe_code)]

mod admission;
mod collection;
mod commands;
mod dates;
mod diagnostics;
mod endpoint;
mod error;
mod items;
mod options;
mod remote_wipe;
mod request_line;
mod session;
mod state;
mod sync;
mod wait;
pub mod wbxml;

use std::sync::Arc;

pub use endpoint::router;
use posthouse_calendar::CalendarService;
use posthouse_cluster::Environment;
use posthouse_devices::DeviceService;
use posthouse_directory::Directory;
use posthouse_store::{Stores, SubmissionService};
use tokio_util::sync::CancellationToken;

/// The documents that the directory stores for ActiveSync.
pub mod stored {
    pub use crate::state::{CollectionState, PingState, Snapshot};
}

/// The node services that the ActiveSync server depends on.
pub struct ActiveSync {
    pub directory: Directory,
    pub stores: Stores,
    /// The clock and the random number source.
    pub env: Environment,
    /// The host name of this node.
    pub host: String,
    pub calendar: Arc<CalendarService>,
    /// Accepts the messages that users send.
    pub submission: Arc<dyn SubmissionService>,
    pub devices: Arc<DeviceService>,
    /// Cancelled when the node stops. Waiting requests then end, and return to another node.
    pub shutdown: CancellationToken,
    pub state: ActiveSyncState,
}

/// The state that is shared between requests.
#[derive(Default)]
pub struct ActiveSyncState {
    waiters: wait::Waiters,
    pings: sync::ping::PingMemory,
}
