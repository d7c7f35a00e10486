//! Exchange Web Services (MS-OXWSCORE and its companions), as Exchange 2016 serves them.
//!
//! [`router`] unwraps a SOAP request and dispatches it to an operation. `lookup` turns the ids of a
//! request into folders and items that the user may read, and is the only way to obtain either. The
//! modules `messages`, `calendar` and `objects` translate between XML and the item model. Only
//! subscriptions depend on the memory of one node.
#![forbid(unsafe_code)]

mod attachments;
mod availability;
mod calendar;
mod client_data;
mod delegates;
mod edit;
mod endpoint;
mod error;
mod extended;
mod fields;
mod find;
mod folders;
mod fuzz;
mod ids;
mod inbox_rules;
mod items;
mod lookup;
mod messages;
mod notifications;
mod objects;
mod operations;
mod out_of_office;
mod people;
mod response;
mod services;
mod session;
mod shape;
mod soap;
mod sync;
mod trace;
mod user_configuration;
mod version;
mod xml;

use std::sync::Arc;

pub use endpoint::router;
pub use extended::{remove_orphaned_properties, run_property_cleanup};
#[doc(hidden)]
pub use fuzz::{FUZZ_SEEDS, fuzz};
use posthouse_auth::Authenticator;
use posthouse_devices::DeviceService;
use posthouse_items::ItemService;

/// The documents that the directory stores for EWS.
pub mod stored {
    pub use crate::{
        client_data::Replacement, extended::Properties, user_configuration::UserConfiguration,
    };
}

/// The node services that the EWS server depends on.
pub struct Ews {
    items: Arc<ItemService>,
    /// Records the protocol traces of users.
    devices: Arc<DeviceService>,
    auth: Authenticator,
    subscriptions: notifications::Subscriptions,
}

impl Ews {
    pub fn new(items: Arc<ItemService>, devices: Arc<DeviceService>, auth: Authenticator) -> Self {
        Self { items, devices, auth, subscriptions: Default::default() }
    }
}
