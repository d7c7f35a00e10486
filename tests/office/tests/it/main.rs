//! The office test, which `docs/testing.md` describes.
//!
//! [`generate`] derives a [`script`] from a seed. [`run`] applies each step to the [`model`] and,
//! through a [`client`], to the [`server`], and then compares the [`facts`] that both show. It also
//! searches everything that the server emits for [`markers`] that the recipient may not see.
//! [`rush`] lets many actors work at once, and [`lifecycle`] runs the lifecycle test on this server.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod client;
mod facts;
mod generate;
mod lifecycle;
mod markers;
mod model;
mod run;
mod rush;
mod script;
mod server;
mod shrink;
mod suite;
