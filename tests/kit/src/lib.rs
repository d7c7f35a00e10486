//! Runs a directory, an authenticator, a store and the services in the process of a test.
//!
//! ```ignore
//! let node = TestNode::builder().users(&["anna", "ben"]).start().await;
//! let services = node.start_services().await;
//! let anna = node.sign_in("anna", Service::Dav).await;
//!
//! // Anna invites Ben through `services.calendar`, or through a protocol that is built on it.
//!
//! node.settle().await;
//! assert_eq!(node.inbox("ben").await.len(), 1);
//! ```
//!
//! The tests of this crate are complete examples. The fixture of a protocol wraps a [`TestNode`]
//! and adds a listener or router and a client. The mailbox service needs no setup, because it works
//! directly on the node's directory and stores.
//!
//! # Waiting
//!
//! - [`eventually`] waits for a condition, and reports the last observed state if it times out.
//! - [`TestNode::settle`] waits for the end of background work. Call it before asserting that
//!   something did not happen, or happened only once.
//! - [`TestNode::advance_clock`] makes deferred and scheduled work due.
//!
//! # Build time
//!
//! This crate must not depend on a protocol or admin crate, so that editing one does not rebuild
//! it. Its functions return boxed futures, because the body of an `async fn` is compiled again in
//! every crate that awaits it.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod accounts;
mod builder;
mod certificate;
mod connection;
mod documents;
mod environment;
mod http;
mod mail;
mod node;
mod services;
mod settle;
mod wait;

pub use accounts::{account, actor};
pub use builder::NodeBuilder;
pub use certificate::{TestCertificate, dated_certificate};
pub use connection::{Io, LineConnection};
pub use http::{RouterClient, TestResponse};
pub use node::TestNode;
pub use services::{Services, allow_all_recipients};
pub use wait::{TEST_TIMEOUT, eventually, eventually_within};

/// The primary domain.
pub const DOMAIN: &str = "example.test";
/// The host name of the node.
pub const HOST: &str = "mail.example.test";
/// The password of every user.
pub const PASSWORD: &str = "correct horse battery";
/// The Raft group of the node's store.
pub const STORE: posthouse_cluster::GroupId = posthouse_cluster::GroupId(1);
