//! The system tests, which start the server binary.
//!
//! The first module in a test's path is its class, which determines what may run beside it. A test
//! that needs root belongs to `lab` or `appliance`, or to a module named `privileged`. A test in a
//! module named `exclusive` runs alone.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod appliance;
mod browser;
mod cluster;
mod lab;
mod node;
mod repository;
