//! A user's folders and items of all classes, own and shared, as the Exchange protocols address them.
//!
//! A node has one [`ItemService`], and each request has an [`ItemSession`]. The session lists the
//! folders that its user may read, as [`MailFolder`] and [`ObjectFolder`]. The modules act on these
//! folders through the mailbox and calendar services. A write with an
//! [operation id](ItemSession::operation_id) takes effect once, even if the client repeats its
//! request on another node.
#![forbid(unsafe_code)]

pub mod availability;
pub mod client_data;
mod error;
pub mod folders;
pub mod inbox_rules;
mod item_folder;
pub mod mail;
pub mod mail_sync;
pub mod meetings;
pub mod objects;
pub mod out_of_office;
pub mod people;
pub mod search;
pub mod send;
mod session;
pub mod wait;

use std::sync::Arc;

pub use error::{CalendarDenial, ItemError, Result};
pub use item_folder::{Class, MailFolder, ObjectFolder};
use posthouse_calendar::CalendarService;
use posthouse_cluster::Environment;
use posthouse_directory::Directory;
use posthouse_store::{Stores, SubmissionService};
pub use session::ItemSession;
use tokio_util::sync::CancellationToken;

/// The node services on which folders and items depend.
pub struct ItemService {
    pub directory: Directory,
    pub stores: Stores,
    /// The clock and the random number source.
    pub env: Environment,
    /// The host name of this node.
    pub host: String,
    pub calendar: Arc<CalendarService>,
    /// Accepts the messages that users send.
    pub submission: Arc<dyn SubmissionService>,
    /// Cancelled when the node stops. Waiting requests then end, and return to another node.
    pub shutdown: CancellationToken,
    pub watchers: wait::Watchers,
    pub answered: send::AnsweredRequests,
}

impl ItemService {
    /// Starts the task that wakes each [`wait::MailboxWatch`]. It runs until the node stops.
    pub fn start(self) -> Arc<Self> {
        let service = Arc::new(self);
        tokio::spawn(service.env.supervise("item-events", service.clone(), wait::start_forwarding));
        service
    }
}
