//! Exchange ActiveSync 14.0 to 16.1 (MS-ASHTTP, MS-ASCMD).
//!
//! [`router`] decodes a request with [`wbxml`] and dispatches it to a module of `commands` or to
//! `sync`. The modules of `items` translate between WBXML and the item model, and
//! [`posthouse_items`] reads and changes the items. No request depends on the memory of one node, so
//! any node answers any device.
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

use std::{ops::Deref, sync::Arc};

pub use endpoint::router;
use posthouse_devices::DeviceService;
use posthouse_items::ItemService;

/// The documents that the directory stores for ActiveSync.
pub mod stored {
    pub use crate::state::{CollectionState, PingState, Snapshot};
}

/// The node services that the ActiveSync server depends on.
pub struct ActiveSync {
    pub items: Arc<ItemService>,
    pub devices: Arc<DeviceService>,
    pub state: ActiveSyncState,
}

impl Deref for ActiveSync {
    type Target = ItemService;

    fn deref(&self) -> &ItemService {
        &self.items
    }
}

/// The state that is shared between requests.
#[derive(Default)]
pub struct ActiveSyncState {
    waiters: wait::Waiters,
    pings: sync::ping::PingMemory,
}
