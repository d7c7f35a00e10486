//! Health findings, and the alerts that report them.
//!
//! A [`Finding`] is a problem that a node currently observes. Every node passes its findings to a
//! [`Dispatcher`] every few seconds. The `policy` module decides, without I/O or a clock, which of
//! them this node must report, and the dispatcher sends them to each [`Channel`]. The `ledger`
//! records what has been sent, so that a cluster reports each problem once. If nodes cannot agree
//! on that record, they send a duplicate rather than nothing.
//!
//! The dispatcher also sends the `events` to which a channel subscribes.
#![forbid(unsafe_code)]

pub mod api;
mod channel;
mod dispatcher;
mod events;
mod finding;
mod format;
pub mod kind;
mod ledger;
mod panics;
mod policy;
mod restart;
mod service;
mod signature;
mod webhook;

pub use channel::{Channel, ChannelKind, DeliveryResult, Silence};
pub use dispatcher::Dispatcher;
pub use events::{EventKind, event_findings};
pub use finding::{Finding, Severity};
pub use panics::{PANICS, PanicLog};
pub use policy::Observation;
pub use restart::announce_restart;
pub use service::{AlertMail, Alerts, AlertsContext, Mailer};
pub use signature::SigningKey;
pub use webhook::validate_url;
